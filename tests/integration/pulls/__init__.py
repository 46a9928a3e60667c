"""Fixes and their pull requests."""
