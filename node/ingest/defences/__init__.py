"""What keeps one local user from delaying or crowding out the others. A plain repeat (`repeats`) pays for none of it.

- `fair_queue`: users take turns at the sockets
- `long_records`: a record that is slow to sign takes several turns
- `sample_quota`: the samples of a user have a size limit
- `descriptors`: a passed file descriptor cannot block the node

They rely on the time slices of `node.clock`. The port for SDKs has its own turns, in `node.http_server`.

A fixed rate limit would be simpler, but it would waste an idle node, and ignore that some records cost far more than
others.
"""
