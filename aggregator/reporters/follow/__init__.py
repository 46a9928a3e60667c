"""`aggregator follow` reports the errors in a running log. Begin with `command`."""
