"""Migrations, and everything that reads a format or serves a name of an earlier release."""
