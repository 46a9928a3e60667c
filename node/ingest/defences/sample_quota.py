"""How many bytes of samples each user and service may store in a day."""

from collections import Counter

DAY_BYTES = 16 * 1024 * 1024  # of one user, so that samples fill neither memory nor disk


class SampleQuota:
    def __init__(self) -> None:
        self._day = 0
        # bytes of the day, by user, and by user and service
        self._taken: Counter[int | tuple[int, str]] = Counter()

    def set_day(self, day: int) -> None:
        if day != self._day:
            self._day = day
            self._taken.clear()

    def take(self, user: int, service: str, size: int, *, first: bool) -> bool:
        """A service gets at most half of what the other services of its user have left, and less for second samples."""
        left = DAY_BYTES - self._taken[user] + self._taken[user, service]
        if self._taken[user, service] + size > left // (2 if first else 4):
            return False
        self._taken[user] += size
        self._taken[user, service] += size
        return True
