"""The commands that run and examine the node. Begin with `operate`.

`service` installs the node's systemd units, and `units` chooses the services whose failures are reported.
"""
