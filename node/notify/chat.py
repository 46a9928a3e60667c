"""Sends to chats, pagers and e-mail through Apprise. Import this only when it is needed: Apprise is large.

An address is a secret. Apprise logs addresses and the answers of servers, so its log is off.
"""

import logging
from collections.abc import Callable
from functools import partial

import apprise
import trio
from msgspec.structs import replace

from aggregator.notify.chat import Form, chat_messages, chat_subject
from aggregator.notify.events import DIGEST, Notification
from node.config.chats import key_of
from node.config.values import Secret
from node.notify import targets
from node.notify.retry import retrying
from node.notify.targets import SendFailure

SHARE = 0.8  # of a service's limit that the text may fill; Apprise adds the subject and escapes
MARKDOWN_IN_TEXT = ("Discord", "Mattermost")  # they render Markdown in what Apprise calls plain text
# These services open an incident for each message, so a digest would wake somebody at 06:00 UTC.
# Jira is Apprise's name for the successor of Opsgenie.
PAGERS = frozenset(
    {
        *("Pager Duty", "Opsgenie", "PagerTree", "Splunk On-Call", "SIGNL4", "Spike.sh", "Jira"),
        *("Better Stack", "FireHydrant", "GoAlert", "ilert", "incident.io", "Squadcast", "xMatters"),
    }
)
FAILED = "did not accept the message, or cannot be reached"
ASSET = apprise.AppriseAsset(
    app_id="error-aggregator",
    app_desc="error-aggregator",
    image_url_mask="",
    image_url_logo="",
    http_redirects=False,
    interpret_emojis=False,
    async_mode=False,
    service_timeout=0,  # with a limit, all chats would share the few threads of Apprise
)
# A slow chat keeps its thread, so chats have their own. The unit of systemd allows 256 tasks.
THREADS = trio.CapacityLimiter(128)

for _name in ("apprise", "urllib3"):
    logging.getLogger(_name).setLevel(logging.CRITICAL + 1)


def find_mistake(addresses: Secret, name: str = "") -> str:
    """Why an address cannot be used; empty: all can. Sends nothing."""
    for number, address in enumerate(addresses.reveal().split(), 1):
        if _open(address) is None:
            return _explain(number, name)
    return ""


async def send(
    addresses: Secret, note: Notification, seconds: float, index: int = 0, name: str = "", parts: int = 0
) -> SendFailure | None:
    """Send to the address at `index` of the chat `name`, which has already accepted the first `parts`."""
    address = addresses.reveal().split()[index]
    service = await trio.to_thread.run_sync(_open, address, abandon_on_cancel=True)
    if service is None:  # The events wait until the user corrects the address.
        return SendFailure(_explain(index + 1, name), is_temporary=True)
    return await _send_to(service, note, seconds, parts)


async def _send_to(
    service: apprise.NotifyBase, note: Notification, seconds: float, parts: int
) -> SendFailure | None:
    name = str(service.service_name)
    if name in PAGERS:
        note = replace(note, events=[each for each in note.events if each.kind != DIGEST])
        if not note.events:
            return None
    service.socket_connect_timeout = service.socket_read_timeout = (
        seconds  # so that the thread ends, too
    )
    subject = chat_subject(note, names_error=name == "E-Mail")
    is_critical = any(each.severity == "critical" for each in note.events)
    kind = apprise.NotifyType.FAILURE if is_critical else apprise.NotifyType.WARNING
    if all(each.kind == DIGEST for each in note.events):
        kind = apprise.NotifyType.INFO
    sender = apprise.Apprise(service, asset=ASSET)
    form: Form = "escaped" if name in MARKDOWN_IN_TEXT else "plain"
    given = apprise.NotifyFormat.TEXT
    if service.notify_format == apprise.NotifyFormat.MARKDOWN:  # Teams; Apprise would escape the link
        form, given = "markdown", apprise.NotifyFormat.MARKDOWN

    def post(text: str) -> bool:
        return bool(sender.notify(text, subject, kind, body_format=given))  # pyright: ignore[reportUnknownMemberType]  # a bare dict

    texts = chat_messages(note, int(service.body_maxlen * SHARE), form)
    for number, text in enumerate(texts[parts:], parts):
        statuses: list[int] = []
        # Apprise pauses between two messages
        if trouble := await _post(partial(post, text), seconds, service.request_rate_per_sec, statuses):
            return SendFailure(f"{name} {trouble}", _may_repeat(service, statuses), parts=number)
    return None


def _may_repeat(service: apprise.NotifyBase, statuses: list[int]) -> bool:
    """Apprise can only repeat a message for all recipients of an address, so none of them may have got it."""
    if len(service) == 1:  # Earlier requests may have been a login.
        return not statuses or targets.is_temporary(statuses[-1])
    if not statuses:  # Other protocols than HTTP and SMTP do not show who has got the message.
        return str(service.service_name) == "E-Mail"
    is_any_accepted = min(statuses) < 300
    return not is_any_accepted and any(map(targets.is_temporary, statuses))


async def _post(post: Callable[[], bool], seconds: float, spare: float, statuses: list[int]) -> str:
    """Run `post` in a thread. Each attempt has `seconds` and `spare`. Returns why it failed, or nothing."""
    pauses, trouble, is_over = list(targets.PAUSES), FAILED, False

    async def wait(status: int, retry_after: str) -> bool:
        nonlocal trouble
        if is_over or not pauses:
            trouble = f"kept refusing the message with status {status}"
            return False
        pause = targets.choose_pause(pauses.pop(0), retry_after)
        scope.deadline = trio.current_time() + pause + seconds + spare
        await trio.sleep(pause)
        return not is_over

    try:
        with (
            trio.move_on_after(seconds + spare) as scope,
            retrying(partial(trio.from_thread.run, wait), statuses),
        ):
            is_sent = await trio.to_thread.run_sync(post, abandon_on_cancel=True, limiter=THREADS)
            return "" if is_sent else trouble
    finally:
        is_over = True
    return f"did not answer within {seconds:g} s"


def _open(address: str) -> apprise.NotifyBase | None:
    try:
        return apprise.Apprise.instantiate(address, asset=ASSET)  # pyright: ignore[reportUnknownMemberType]  # a bare dict
    except Exception:  # each service has its own parser, and its error may quote the address
        return None


def _explain(number: int, name: str) -> str:
    return f"address {number} of {key_of(name)} names no known service, or is incomplete. See docs/reference/alerts.md"
