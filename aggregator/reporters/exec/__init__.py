"""`aggregator exec` runs a command, and reports how it ended. Begin with `options`, then `command`.

- its script, process and signals: child
- the outputs of the command: relay, and for `--silence`: silence, processes
- whether its end is an error: verdict, which asks stop, slurm_job, wrappers and ranks
- its service and release: listener, running_command
- a schedule: check_in, time_zone
- in a systemd unit, a Slurm job or a container: main_process, notify_relay, witness, container
"""
