"""Finds the open issues of people that may describe the same bug as a new issue. Begin with `lookup`.

`matching` compares one text with the error, and `open_issues` has the request to GitHub and the state of one run.
"""
