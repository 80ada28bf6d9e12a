"""Switchovers and failovers, and the checks before them."""
