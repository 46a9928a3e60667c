"""Recognises random ids of letters, digits, `-` and `_`, such as nanoids and the results of `secrets.token_urlsafe`.

The rules of `values` judge each part of a word, and only a part with digits. Of `V1StGXR8_ZdHi-myT5kqa` they would keep
`ZdHi`, so each id would be another error. Here the whole word is judged: in an id, small letters, capitals and digits
alternate often, and few letters form syllables. `Meta-Llama-3-8B-Instruct` and `findByIdAndOrgId_cached` are no ids.
"""

import re

_CHARS = 20  # Shorter ids cannot be told from names.
_WORD = re.compile(rf"(?<![\w\-])[A-Za-z0-9_\-]{{{_CHARS},512}}+(?![\w\-])")
_SEPARATOR = re.compile(r"[\-_]")
_CHANGE = re.compile(r"[a-z](?=[A-Z0-9])|[A-Z](?=[0-9]|[A-Z][a-z])|[0-9](?=[A-Za-z])")
_LETTERS = re.compile(r"[A-Z]?[a-z]{2,}+")
_VOWEL = re.compile(r"[aeiouyAEIOU]")


def with_ordinary_ids(text: str) -> str:
    """Return `text` with `a1a1a1…` in place of each random id, because the rules of `values` replace that form whole.

    All positions in the text stay the same.
    """
    return _WORD.sub(_replace_id, text)


def _replace_id(found: re.Match[str]) -> str:
    word = found[0]
    return ("a1" * len(word))[: len(word)] if _is_random_id(word) else word


def _is_random_id(word: str) -> bool:
    parts = _SEPARATOR.split(word)
    # A UUID has no part with both small and capital letters.
    changes = sum(
        len(_CHANGE.findall(part)) for part in parts if not part.islower() and not part.isupper()
    )
    if changes < max(4, len(parts)):
        return False
    # The words around a short id stay, as in `upload_failed_Ab3dE9fG1hJ2`.
    words = [part for part in parts if len(part) > 3 and part.isalpha() and part.islower()]
    if len(word) - sum(len(each) + 1 for each in words if _VOWEL.search(each)) < _CHARS:
        return False
    in_syllables = sum(len(letters) for letters in _LETTERS.findall(word) if _VOWEL.search(letters))
    # Many names in camel case have abbreviations, such as `xmlRelaxNGParserCtxt`, so their limit is lower.
    return in_syllables / len(word) < (0.6 if len(parts) > 1 else 0.4)
