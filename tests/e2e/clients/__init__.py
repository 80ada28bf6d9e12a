"""Clients and tools that read from the nodes."""
