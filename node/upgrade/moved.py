"""Each released module of `node` that has moved or lost names, with the modules that have them today."""

MOVED: dict[str, list[str]] = {
    "cli.queries": ["cli.errors", "cli.issues", "cli.status", "api.words"],
}
