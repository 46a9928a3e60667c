"""An invitation is a line of text. It is accepted only if it is complete, and its secrets are never shown."""

import base64

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from aggregator.cluster.invitation import CONTEXTS, PREFIX, BadToken, Token, read_token
from aggregator.cluster.membership import UNLIMITED, invite
from aggregator.redact import REDACTED, redact_text
from node.cluster.admission import read_invitation
from node.identity import verify_key
from tests.unit.people import FLEET, GUEST, NOW, invitation, key, line, network_key, token

LINE = line()
OPEN = token(invitation=invitation(uses=UNLIMITED))
LIGHT = token(
    invitation=invite(FLEET.public, GUEST.public, NOW, UNLIMITED, FLEET.sign, light=True),
    marker_key=None,
)
NAMED = token(addresses=["/dns/errors.example.org/tcp/4718"])
SECRETS = (GUEST.private_bytes(), b"n" * 32, b"m" * 32)


def parse(text: str) -> Token:
    return read_token(text, verify_key, lambda address: address.startswith("/ip4/"))


def test_written_invitation_can_be_read() -> None:
    assert parse(LINE) == token()
    assert LINE.startswith(PREFIX)
    assert LINE.isascii()


def test_line_breaks_and_spaces_are_ignored() -> None:
    broken = "\n".join(LINE[at : at + 76] for at in range(0, len(LINE), 76))
    assert parse(f"  {broken}\r\n") == token()


@pytest.mark.long
@given(st.integers(0, len(LINE) - 1), st.characters(codec="ascii", categories=("L", "N", "P")))
def test_invitation_with_a_changed_character_is_refused(place: int, other: str) -> None:
    try:
        # the last character has unused bits
        assert parse(LINE[:place] + other + LINE[place + 1 :]) == token()
    except BadToken:
        assert other != LINE[place]


@pytest.mark.long
@given(st.integers(0, len(LINE) - 1), st.integers(1, 200))
def test_shortened_invitation_is_refused(place: int, length: int) -> None:
    with pytest.raises(BadToken):
        parse(LINE[:place] + LINE[place + length :])


@pytest.mark.long
@given(st.text(max_size=300))
def test_other_text_is_refused_with_a_reason(text: str) -> None:
    for each in (text, PREFIX + text):
        with pytest.raises(BadToken, match="invitation"):
            parse(each)


@pytest.mark.long
@pytest.mark.parametrize(
    "wrong",
    [
        pytest.param({"invitation": invitation(key("other"))}, id="an invitation of another fleet"),
        pytest.param({"invitation": invitation(uses=0)}, id="no uses"),
        pytest.param({"invitation": invitation(uses=10**6)}, id="too many uses"),
        pytest.param({"network_keys": [network_key(key("other"))]}, id="a network key of another fleet"),
        pytest.param({"network_keys": []}, id="no network key"),
        pytest.param({"seed": b"short"}, id="a short seed"),
        pytest.param({"marker_key": b""}, id="no marker key"),
        pytest.param({"length": 0}, id="no window"),
        pytest.param({"length": 86_401}, id="too long a window"),
        pytest.param({"addresses": ["nowhere"]}, id="no address"),
        pytest.param({"addresses": ["/ip4/1.2.3.4/tcp/1"] * 9}, id="too many addresses"),
        pytest.param({"name": "n" * 65}, id="too long a name"),
    ],
)
def test_signed_invitation_with_invalid_content_is_refused(wrong: dict[str, object]) -> None:
    with pytest.raises(BadToken):
        parse(line(token(**wrong)))


def test_a_forged_part_is_refused_although_the_whole_is_signed() -> None:
    forged = msgspec.structs.replace(invitation(), uses=500)
    with pytest.raises(BadToken, match="not correctly signed"):
        parse(line(token(invitation=forged)))


def test_invitation_signed_by_another_key_is_refused() -> None:
    with pytest.raises(BadToken, match="not correctly signed"):
        parse(line(fleet=key("mallory")))


def test_newer_format_asks_for_an_upgrade() -> None:
    with pytest.raises(BadToken, match="upgrade"):
        parse("ea2_" + LINE[4:])


def test_no_secret_is_shown() -> None:
    shown = repr(token()) + str([token()]) + repr(network_key())
    assert not any(secret.hex() in shown or repr(secret)[2:-1] in shown for secret in SECRETS)
    for text in (LINE[:-3], LINE[:90] + "-_"[LINE[90] == "-"] + LINE[91:]):
        with pytest.raises(BadToken) as error:
            parse(text)
        assert LINE[5:40] not in str(error.value)


def second_form(fields: object) -> str:
    body = msgspec.msgpack.encode(fields)
    return "ea2_" + base64.urlsafe_b64encode(body + FLEET.sign(CONTEXTS["ea2_"] + body)).decode().rstrip(
        "="
    )


def test_only_an_unlimited_invitation_has_the_second_form() -> None:
    text = line(OPEN)
    assert text.startswith("ea2_")
    assert read_invitation(f"Here it is:\n> {text[:70]}\n> {text[70:]}\nBye") == OPEN
    assert line(token(invitation=invitation(uses=1_000))).startswith("ea1_")


@pytest.mark.long
def test_damaged_unlimited_invitation_is_refused() -> None:
    text = line(OPEN)
    for place in range(4, len(text) - 1):
        with pytest.raises(BadToken, match="damaged"):
            parse(text[:place])
        with pytest.raises(BadToken):
            parse(text[:place] + "AB"[text[place] == "A"] + text[place + 1 :])


def test_second_form_may_gain_fields_and_asks_for_an_upgrade_if_one_is_missing() -> None:
    fields = msgspec.structs.asdict(OPEN)
    assert parse(second_form(fields | {"later": 1})) == OPEN
    del fields["marker_key"]
    for text in (second_form(fields), "ea3_" + LINE[4:]):
        with pytest.raises(BadToken, match="upgrade"):
            parse(text)


def test_unlimited_invitation_is_redacted_and_similar_words_are_not() -> None:
    for more in range(8):
        text = second_form(msgspec.structs.asdict(OPEN) | dict.fromkeys(map(str, range(more))))
        assert redact_text(f"got x{text} and {text[:50]}") == f"got x{REDACTED} and {REDACTED}"
    similar = "no table ea2_" + "orders_" * 30
    assert redact_text(similar) == similar


@pytest.mark.parametrize(("given", "missing"), [(LIGHT, "marker_key"), (NAMED, "addresses")])
def test_new_forms_are_read_and_redacted_and_lack_a_field_that_earlier_releases_need(given, missing):
    text = line(given)
    assert read_invitation(text) == given
    assert redact_text(f"got {text}") == f"got {REDACTED}"
    assert missing not in msgspec.msgpack.decode(base64.urlsafe_b64decode(text[4:] + "==")[:-64])


def test_invitation_of_one_role_is_refused_in_a_token_of_the_other():
    for mixed in (
        token(invitation=LIGHT.invitation),
        token(invitation=OPEN.invitation, marker_key=None),
    ):
        with pytest.raises(BadToken, match="not correctly signed"):
            parse(line(mixed))


def test_ip_address_needs_a_peer_id():
    with pytest.raises(BadToken, match="invalid address"):
        read_invitation(line(token(addresses=["/ip4/192.0.2.1/tcp/4718"])))


@pytest.mark.parametrize("prefix", ["ghp_", "gho_", "ghu_", "ghs_", "ghr_", "ea1_"])
def test_invitation_that_contains_the_prefix_of_another_secret_is_redacted_as_one(prefix: str) -> None:
    """Most of an invitation is random, so it may contain any four characters."""
    for text in (LINE, second_form(msgspec.structs.asdict(OPEN))):
        for at in range(len("ea2_hqRuYW1l"), len(text) + 1, 7):
            assert redact_text(f"got {text[:at]}{prefix}{text[at:]} here") == f"got {REDACTED} here"


def test_github_token_with_dots_is_redacted_whole_next_to_an_invitation() -> None:
    github_token = "gh" + "s_1234567_header.payload.signature"
    assert redact_text(LINE + github_token) == redact_text(github_token + LINE) == REDACTED
