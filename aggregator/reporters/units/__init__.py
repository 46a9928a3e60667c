"""Reports the failed runs of systemd services. Begin with `watcher`."""
