"""The periodic work of a full node. Begin with `issues`, and with `perform`, which carries out its calls.

`changes`, `comments`, `resolutions` and `outages` act between two runs. `schedules` and `misses` watch scheduled
jobs.
"""
