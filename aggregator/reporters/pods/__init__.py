"""`aggregator follow --pods` reports the kills that Kubernetes states, and infers nothing. Begin with `reader`.

`api` lists and watches the objects of a namespace, and `kills` finds the kills in one object. `recent` connects an
event with its pod, and `memory` carries the reported kills across a restart.
"""
