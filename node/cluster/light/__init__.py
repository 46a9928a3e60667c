"""Both ends of a light node's call. This file imports neither, because a node loads only its own end."""
