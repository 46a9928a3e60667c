"""Counts of errors: tallies in pages, which all nodes exchange and add up.

Begin with `tally`, `page` and `ledger`. `summaries` answer from memory, and `history` keeps 30 days.
"""
