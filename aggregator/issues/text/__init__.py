"""What an issue says. `content` collects the facts, and `render` writes the body: begin there.

`heading` has the title and the labels. The first line has the numbers of `issue_status` and the words of `status_text`.
Further parts are `related` errors, call `paths`, `provenance_text`, the `context_table`, `advice` and the `mute_note`.
`footer` finishes the body of every kind of issue.
`late_trace` fills the `gap` of a missing stack trace. `job_text` is about a missed run.
"""
