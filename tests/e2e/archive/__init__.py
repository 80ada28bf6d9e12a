"""The archive, and restores from the binlog."""
