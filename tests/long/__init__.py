"""Tests that need PyPI and npm. `make slow` runs them."""
