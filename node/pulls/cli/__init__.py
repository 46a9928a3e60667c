"""`aggregator pulls`. Begin with `verbs`, which names the function of each command."""
