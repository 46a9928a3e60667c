"""Patterns make one error of messages that differ in a word, or that quote free text.

Reading order: `statement`, `words`, `wording`, `postal_addresses`, `free_text`, `book`, `learning`, `members` and
`aggregator.issues.patterns.pattern_plan` (the decisions).
"""
