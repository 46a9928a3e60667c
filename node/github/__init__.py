"""Everything that talks to GitHub. No other package imports PyGithub.

Reading order: `access` (the token that this node has, and one function for each request) → `client` (one PyGithub
object for each lane, one call at a time; only reads are repeated) → `errors` (the meaning of an error) →
`repository` (where this node may write) → `claims`, `issues`.
"""
