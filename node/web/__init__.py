"""The web page: a process of its own that asks the control socket and renders HTML.

Begin with the routes in `app`, then `pages`.
"""
