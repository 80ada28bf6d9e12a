"""The documentation, followed as it is printed."""
