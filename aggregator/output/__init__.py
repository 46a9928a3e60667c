"""Reads what a command printed: its stack traces, and the line that says why it failed. Standard library only.

`lines` turns bytes into clean lines. `failure` reads the end of a command, and `stream` a log of any length. Both use
`traces`, which has one file for each language.
"""
