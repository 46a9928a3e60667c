"""The features that a node names in its presence.

Add a name if a node must know which of its peers understand something new. Every release from `OLDEST` on has the
names below, so this node checks none of them. Still, remove none: a node of 0.37.0 calls its peer outdated if a name is
missing, and it then stops looking for machines that have missed a scheduled job.
"""

FEATURES = (
    "kinds", "outages", "triage", "settings", "direct", "events", "ci", "copies", "history",
    "light", "patterns", "jobs", "rules", "chats", "resolve", "erase", "verdicts", "rounds",
    "occurrences", "extensions", "months", "quiet", "faults", "renames", "upgrades", "callers",
    "duplicates", "job-machines",
)  # fmt: skip
