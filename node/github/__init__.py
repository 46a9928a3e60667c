"""Talks to GitHub. Only this folder and the calls of fixes and CI import PyGithub.

Begin with `access`, which has the token, and `handlers`, which names the function of each call. `client` sends one
call at a time in each lane, and repeats only reads. `errors` says what a failure means, and `repository` where this
node may write.
"""
