"""Real readers of the binlog, and real connection pools."""
