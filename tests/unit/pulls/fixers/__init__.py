"""The fixers."""
