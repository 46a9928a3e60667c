"""Tell an installation with the extra `light` from one with the extra `node`, without importing their packages."""

from importlib.util import find_spec

from node.config import SetupError

INSTALL_NODE = "run `make venv` in a clone of error-aggregator (docs/reference/install.md)"
# A job's environment may have some of these packages for its own reasons, so one package is not enough evidence.
_NODE_MODULES = ("brotli", "github", "multiaddr", "opentelemetry")


def has_node_extra() -> bool:
    return all(map(find_spec, _NODE_MODULES))


def require_node_extra(feature: str) -> None:
    """Raise `SetupError` unless the extra `node` is installed."""
    if not has_node_extra():
        raise SetupError(f"{feature} needs the extra [node]: {INSTALL_NODE}")
