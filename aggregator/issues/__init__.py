"""Filing: one open issue per error, whatever is lost, repeated, paused or killed.

The whole procedure is a generator without I/O. It yields requests (`aggregator/github.py`), receives answers
or failures, and returns outcomes with their reasons. The node drives it with the real GitHub and the simulator with a
virtual one. A test can stop it before and after every request.

Reading order:

- `knowledge`: a group's totals and issue; `bundles`: what an issue is made from; `content` collects it
- `due`: which errors get an issue; `schedule`: the tasks of each tick; `election`: which node files
- `kinds`: error, outage, CI failure and missed job: is it due, what does it say, should it be open
- `outages`: many errors with one cause; `periods`: the counts of an outage or a job
- `task`: settings, one task, what is remembered between runs, the outcome
- `listing`: our issues, as GitHub lists them, and those that are about one error
- `run`: one run for one repository
- `create`: claim, create, record, and recover from a lost answer
- `update`: the issue exists; `filed`: the fleet knows it by its number
- `recurrence`: plans for an error that was seen again; `turns` carries out the plans of all kinds
- `returns`, `endings`: whether an error is open, resolved or back
- `closings`: what a closing means; `releases`: which releases lack the fix; `review`: issues of quiet errors
- `changes`: the review between two runs
- `comments`: commands of people; `orders`: the decisions that mute and merge
- `render`: the text of an issue, and its first line; `outage_text`, `ci_text`, `job_text`: that of other kinds
- `ci_report`: the issues of one CI run, without a node
- `compose`: a new issue from its samples, with a title of its own
- `allowance`: the limits on new issues, and the share of one service
- `pattern_issue`: the issue of a member becomes that of its pattern; `pattern_text`: the line that shows it
- `gap`: the place of a missing stack trace; `late_trace` fills it
- `advice`: the switches of a program that give better reports
"""

from aggregator.upgrade.names import serve_old_paths

serve_old_paths()
