"""Whether a CI error is broken, flaky or fixed. Begin with `tracker`, then `flaky`.

They rest on the `verdict` of an attempt, on later `passes`, and on the `owners` of tests. `outages` joins failures
with one reason, `health` sums up a workflow, and `shared` reads what the fleet knows.
"""
