"""A pull request from draft to its end. Begin with `follow`.

`statuses` says which checks count, `readiness` judges checks and reviews, `standing` shares them, and `reviews` asks
Copilot. `merges` lists the merged fixes, and `outcome` says whether they have worked.
"""
