"""A seeded month of CI in one repository: `python -m tests.month`.

`plan` draws what is true, `runner` makes runs of it, the real code files them, and `verdicts` reads the issues.
"""
