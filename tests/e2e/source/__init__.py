"""Following, protecting and releasing a source."""
