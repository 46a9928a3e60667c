"""Periodic work: creating issues and pull requests."""
