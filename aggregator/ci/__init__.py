"""A failed run of GitHub Actions becomes an error: the reason in its log, flaky or broken, and health."""

from aggregator.upgrade.names import serve_old_paths

serve_old_paths()
