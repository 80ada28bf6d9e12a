"""The gate, and the rewind of an old source."""
