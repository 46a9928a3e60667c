"""The issue of a pattern. `aggregator/grouping/patterns` learns and matches them.

Begin with `pattern_issue`. `pattern_plan` decides for `merge --like`, and `pattern_text` has the words.
"""
