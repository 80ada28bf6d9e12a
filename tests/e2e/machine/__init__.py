"""Installation, and several clusters on one machine."""
