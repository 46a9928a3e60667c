"""Fault injection: real daemons as real processes, many rounds, and a check of all promises after each (`make faults`).

Each *fault* strikes a fleet while it counts and files. Then everything is repaired, and the round is judged: each bug
has one open issue, every node shows the exact counts, and no acknowledged record is lost. `catalogue.py` lists the
faults. Each group of faults has its own fleet, in network namespaces if they are permitted (`lab.py`).

Namespaces need `ip`, `nft` and `unshare`; without them, `unplugged`, `loss-10` and `full-disk` are left out. Time
is compressed: windows last 2 seconds, runs start every 4, and claims can be taken over after 5. A failed round
leaves its fleet on disk, and `LOG=FILE` resumes after an interruption.
"""
