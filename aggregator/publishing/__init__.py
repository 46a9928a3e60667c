"""Reduces the text of an error before it leaves the fleet. Begin with `records`; `text` has the rules.

An issue is permanent, and no list of secrets is complete. So these modules list what may leave, and everything else
becomes `…`. `words`, `numbers` and `addresses` each judge one kind of token, and `phrases` judges runs of words.
"""
