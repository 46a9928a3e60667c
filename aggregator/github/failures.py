"""The three ways in which a call to GitHub fails, and the remedies for a refusal.

- `NotSent`: surely nothing was done (refused connection, rate limit, bad credentials). It is safe to try again later.
- `Unsure`: it may have been done (lost answer, time-out, 5xx). Only a look at GitHub tells.
- `Rejected`: GitHub understood and refused. Trying the same again is useless.
"""

from aggregator.base.reason import Reason

# After one of these it is useless to continue with other tasks of the repository now.
STOP = frozenset(
    {
        Reason.STOPPED,
        Reason.FILING_OFF,
        Reason.RATE_LIMITED,
        Reason.GITHUB_AWAY,
        Reason.BAD_CREDENTIALS,
        Reason.NO_TOKEN,
        Reason.REPOSITORY_MISSING,
        Reason.REPOSITORY_PUBLIC,
        Reason.ISSUES_OFF,
        Reason.FORBIDDEN,
    }
)


class Failure(Exception):
    """Base of the three failures. `text` is GitHub's own message, redacted."""

    kind = "rejected"  # in statistics

    def __init__(self, reason: Reason, text: str = "", retry_after: float = 0.0) -> None:
        is_permission = reason is Reason.FORBIDDEN and lacks_permission(text)
        meaning = "the token lacks a required permission" if is_permission else reason.value
        super().__init__(f"{meaning}: {text}" if text else meaning)
        self.reason = reason
        self.text = text
        self.retry_after = retry_after  # seconds in which nothing may be sent to GitHub; 0: no limit

    @property
    def stops(self) -> bool:
        """Whether it is useless to ask for anything else in this repository now."""
        return self.reason in STOP


class NotSent(Failure):
    """Surely nothing was done."""

    kind = "not_sent"


class GraphQLLimited(NotSent):
    """GraphQL's own rate limit was reached. Calls that use only REST still work."""

    @property
    def stops(self) -> bool:
        return False


class Unsure(Failure):
    """It may have been done."""

    kind = "unsure"


class Rejected(Failure):
    """Understood and refused."""


class LabelRejected(Rejected):
    """GitHub refused a new issue because of one of its labels, such as an archived one."""


SIGN_ON = (
    "log in again with `gh auth login`, or authorise the token for the organisation's single sign-on"
)


# An organisation may refuse a token that has every permission. The keys are words of GitHub's messages.
_POLICY_REMEDIES = {
    "saml enforcement": SIGN_ON,
    "token's lifetime": "use a token with a shorter lifetime, as the organisation requires",
    "ip allow list": "ask an owner of the organisation to add this machine's address to its IP allow list",
    "forbids access via": "use a kind of token that the organisation accepts, or a GitHub App",
}
# We add these words where GitHub answers 404 for a missing permission.
CANNOT_WRITE = "the token cannot write contents"


def lacks_permission(text: str) -> bool:
    """Whether the text of a refusal says that a permission is missing. Other causes also have the status 403."""
    return "resource not accessible" in text.lower() or CANNOT_WRITE in text


def find_policy_remedy(text: str) -> str:
    """The remedy if these words of GitHub say that an organisation's policy refuses the token, or else nothing."""
    return next((remedy for words, remedy in _POLICY_REMEDIES.items() if words in text.lower()), "")


def advise_on_refusal(text: str) -> str:
    """The remedy for a 403 that is not about a missing permission."""
    return (
        find_policy_remedy(text)
        or "remove the cause that this refusal names, or ask an owner of the repository"
    )


def needs_sign_on(text: str) -> bool:
    """Whether these words of GitHub say that the token is not authorised for an organisation's single sign-on."""
    return "saml enforcement" in text.lower()


def is_hidden_pull(failure: Failure) -> bool:
    """Whether GitHub refused `ReadIssue` because the number is a pull request that the token may not see.

    A token that cannot read any issue gets the same answer. So ask this only after a list of the repository was read.
    """
    return failure.reason is Reason.FORBIDDEN and not find_policy_remedy(failure.text)
