import typer

# isort: split
import reporter


def export():
    raise LookupError("no such bucket")


typer.run(export)
