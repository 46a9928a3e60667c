"""Seeded free text for the tests of patterns."""

import random

SOUNDS = ("an", "bel", "cor", "da", "el", "fi", "gus", "han", "is", "jo", "ka", "lin", "no")


def make_phrases(count, seed=1):
    """Different phrases of two to five invented words."""
    chance = random.Random(seed)
    return [
        " ".join("".join(chance.choices(SOUNDS, k=4)) for _ in range(chance.randint(2, 5)))
        for _ in range(count)
    ]
