"""These rules decide which servers the sandbox may reach. `node/sandbox/network` enforces them.

`addresses` sorts IP addresses into zones, `destinations` judges a server, and `proxies` reads the proxy variables.
`advice` explains a check that may have failed because of these rules.
"""
