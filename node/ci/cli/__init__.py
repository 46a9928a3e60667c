"""`aggregator ci`. Begin with `verbs`, which names the function of each command."""
