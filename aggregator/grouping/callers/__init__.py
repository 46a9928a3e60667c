"""Makes one error of the many callers of one faulty function. `aggregator.state.callers` describes the decisions.

`mistakes` reads a sample, `joining` has the rule, and `correcting` repairs the decisions of nodes that disagreed.
`listing` lists the callers for people.
"""
