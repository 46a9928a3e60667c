"""Reads a search: its words and filters (`query`), and the messages in a pasted text (`paste`).

`filters` is the table of all filters. `likeness` compares pasted messages with errors, and `details` looks for a word
in the context and log of a sample.
"""
