"""The only way out of the sandbox, whose network has nothing but its own loopback.

`gateway` accepts the sandbox's connections, `resolver` looks up the servers, and `upstream` connects to them.
`models` adds a model's key to its requests, and `relay` copies the bytes. The rules are in `aggregator/pulls/network`.
"""
