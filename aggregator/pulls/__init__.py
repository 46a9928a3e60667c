"""From a bug to a draft pull request: find the cause, change files, check the change, propose it, and follow it."""

from aggregator.upgrade.names import serve_old_paths

serve_old_paths()
