"""Patterns make one error of messages that differ in a word.

Reading order: `statement`, `words`, `book`, `learning`, `members` and `aggregator.issues.patterns.pattern_plan` (the
decisions).
"""

from aggregator.upgrade.names import serve_old_paths

serve_old_paths()
