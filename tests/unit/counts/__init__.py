"""Counts of errors."""
