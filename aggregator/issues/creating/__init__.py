"""One node creates each issue once. Begin with `create`: claim, create, record, and recover from a lost answer.

`election` chooses the filer. `compose` gathers title and body. `additions` adds assignees and labels, except those
that need a person's `consent`. `assignment` adds the code owner.
"""
