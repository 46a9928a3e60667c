"""What an issue says. `content` collects the facts, and `render` writes them: begin there.

Further parts are `related` errors, call `paths`, `provenance_text`, the `context_table`, `advice` and the `mute_note`.
`footer` finishes the body of every kind of issue.
`late_trace` fills the `gap` of a missing stack trace. `job_text` is about a missed run.
"""
