"""Serving, moving, building and comparing replicas."""
