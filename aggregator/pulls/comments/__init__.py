"""People order a fix with `/fix` or a label, and allow one with `/approve`. Begin with `requests`.

`renew` starts a new pull request. An `approval` holds for one `shown_diff`.
"""
