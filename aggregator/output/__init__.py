"""Reads what a command printed: its stack traces, and the line that says why it failed. Standard library only.

Each topic begins with its first file:

- from bytes to a program's lines: lines, wrappers, prefixes
- level and message: log_line, levels, formats, structured, kernel, databases, http_status
- evidence of a broken machine: kernel_faults, disk_space
- stack traces: traces, raised, statement, exception_objects, dask
- their languages: python, pretty, indented, faulthandler, at_frames, java, javascript, cpp, dotnet, go, php, ruby, rust
- the errors of a running log: stream, entries, finding, supervisors, launchers, wrapped
- why a command or a step of CI failed: failure, ranking, clue, reason, forms, headings, noise, docker, categories
- failed tests: failed_tests, reports, runners
"""
