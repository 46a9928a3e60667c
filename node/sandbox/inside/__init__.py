"""The parts of the runner. They run inside of the sandbox, and use only the standard library.

Begin with `workplace`.
"""
