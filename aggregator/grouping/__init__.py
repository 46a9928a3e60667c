"""Joins names for good: `signature` names one record, and these rules find the names that are one error.

`patterns` joins messages that differ in a word, `renames` an error and its name in an earlier release, and `callers`
the callers of one faulty function. `derived` has all that these three need from a sample. `probes` finds the values of
a record that do not affect its name.

`aggregator.state` has the stored form of each decision. Outages and holds are temporary, so they are in `issues`.
"""

from typing import Literal

# These are the kinds of grouping that `split` can undo. `patterns.splitting` explains them.
Grouping = Literal["pattern", "merge", "caller", "callers", "link"]
