"""Status, problems, JSON, metrics and the page."""
