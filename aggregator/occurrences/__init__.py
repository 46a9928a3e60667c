"""Single occurrences of errors: which a node keeps, by which words it finds them, and what they have in common.

Begin with `occurrence`, then `findings`.
"""
