"""The coding agent. Begin with its `setup`; `models` and `priced_models` know its language models.

`trial` is `doctor --model`.
"""
