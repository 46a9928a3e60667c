"""A failed run of GitHub Actions becomes an error: the reason in its log, flaky or broken, and health."""
