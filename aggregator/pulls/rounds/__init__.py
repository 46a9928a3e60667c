"""Further rounds of the coding agent on an open pull request. Begin with `dialogue`.

`conversation` keeps the requests. `revision` makes a task from people's `words` and `red_checks`, and then a commit.
"""

from aggregator.upgrade.names import serve_old_names

__getattr__ = serve_old_names(__name__)
