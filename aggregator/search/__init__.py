"""Reads a search: its words and filters (`query`), and the messages in a pasted text (`paste`).

`likeness` compares those messages with errors, and `details` looks for a word in the context and log of a sample.
"""
