"""Names that programs written for f80939c use. They are here because the client is installed without the node."""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

ARGUMENTS = {"environment_allow": "env_allow"}  # of `install()`
REASONS = {  # in `statistics()["dropped"]`
    "cannot be taken": "capture failed",
    "cannot be built": "encoding failed",
    "cannot be encoded": "encoding failed",
    "queue full": "too many different errors at once",
}


class ByReason(dict[str, int]):
    """Counts that also answer to the old name of a reason. They list each reason once, so their sum is right."""

    def __getitem__(self, reason: str) -> int:
        return super().__getitem__(REASONS.get(reason, reason))

    def __contains__(self, reason: Any) -> bool:
        return super().__contains__(REASONS.get(reason, reason))

    def get(self, reason: str, default: Any = None) -> Any:
        return super().get(REASONS.get(reason, reason), default)
