def find(city: str) -> None:
    raise LookupError(f"the city {city} has no depot")


def deliver(city: str) -> None:
    find(city)
