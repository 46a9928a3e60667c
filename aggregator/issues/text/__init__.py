"""What an issue says. `content` collects the facts, and `render` writes them: begin there.

Further parts are `related` errors, call `paths`, the link to the `source`, `advice` and the `mute_note`.
`late_trace` fills the `gap` of a missing stack trace. `job_text` is about a missed run.
"""
