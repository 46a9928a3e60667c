"""The control socket: HTTP with JSON over a Unix socket, for the command line and for programs of this machine.

Begin with the routes in `server`. They lead to `queries` and `commands`, or on a light node to `light`. `client` is
the other end.
"""
