"""The programs that report the failures of other programs. They need only the standard library and `client`.

Each program has a folder: `exec`, its `private_node`, `follow`, the watcher of systemd's `units`, and the reader of
Kubernetes' `pods`. The files in this folder are shared:

- `job` makes the record of a failed command, `ending` puts the failure into words, and `python_names` completes its
  stack trace.
- `foreign` recognises lines that another machine wrote, and `cursor` stores a position in the journal.
- `atomic_file` replaces a file in one step, also for the node.
- `node_command` finds the command of the node, if this installation has only the library.
"""
