"""Takes a merged fix back, after `/revert` or a `breakage` of CI. Begin with `revert`, which gives the order.

`take_back` makes the draft, `undo` computes its change, and `reverted` looks up earlier ones.
"""
