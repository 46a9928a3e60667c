"""Why something is as it is. Every decision returns one of these; log, CLI, dashboard and tests show its text."""

from enum import Enum


class Reason(Enum):
    """`name` is stable and goes into JSON and metrics; `value` is what a person reads."""

    # whether an error is due
    BELOW_THRESHOLD = "has not reached its threshold yet"
    EXCLUDED = "a rule gives it no issue"
    BROWSER_EXTENSION = "a visitor's browser extension raised it; for an issue: aggregator refile"
    HELD = "it began with a fault of its machine, whose issue covers it; for its own issue: aggregator refile"
    DUE = "has reached its threshold; its issue will be created soon"
    LIGHT_NODE = "only a full node knows its threshold and its issue"
    OVERFLOW = "combines all errors beyond the limit on different errors; gets no issue"
    OUTAGE = "is part of an outage, which has one issue for all its errors"
    MUTED = "muted; to undo this: aggregator unmute"
    DROPPED = "forgotten; it must reach its threshold again"
    SPLIT = "this pattern has ended, and only keeps its earlier counts; its errors get their own issues"
    RESOLVED = "was resolved, and has not returned; to undo this: aggregator resolve --undo"
    RETURNED = "occurred again after it was resolved"
    NO_ROUTE = "no repository is configured for its service"
    STOPPED = "an operator stopped all writes to GitHub; to continue: aggregator panic --end"
    FILING_OFF = "issues are off; to create them: aggregator enable"
    # which node files, and when
    NOT_ELECTED = "another machine creates the issues for this repository"
    NO_FILER = "the machine that creates the issues is not available; to see why: aggregator status"
    NOT_SYNCED = "the node is catching up with the other machines"
    CAP_REACHED = "the limit on new issues was reached; the most severe errors go first"
    SHARE_REACHED = (
        "its service has used its share of the limit on new issues; "
        "wait, or set filing.issues_per_hour and filing.issues_per_day"
    )
    RATE_LIMITED = "GitHub's rate limit was reached"
    GITHUB_AWAY = "GitHub is not responding"
    DISK_FAILS = "this machine cannot write to its database"
    OUT_OF_TIME = "preparing the issue took too long, so it was not sent; the next run tries again"
    # the claim
    CLAIMED_BY_OTHER = "another process is creating the issue"
    OUTCOME_UNKNOWN = "GitHub's response was lost; waiting to confirm that no issue was created"
    CLAIM_UNREADABLE = "another program created the git ref that reserves its issue; delete that ref"
    CLAIM_REFUSED = "GitHub refused the git ref that reserves the issue"
    BRANCH_TAKEN = "the branch for the fix already exists with other commits; delete the branch"
    # the result
    CREATED = "an issue was created"
    FOUND = "its issue already exists"
    UNCONFIRMED = "its issue was not found on GitHub; looking again before a new one is created"
    REFILED = "its issue does not exist on GitHub; a new one will be created"
    UPDATED = "the first line of its issue was updated"
    UP_TO_DATE = "its issue is up to date"
    REOPENED = "occurred again, so its issue was reopened"
    CLOSED_QUIET = "its issue is closed, and the error has not occurred since"
    CLOSED_EXCLUDED = (
        "its issue is closed, and since then it occurred only where a rule gives it no issue"
    )
    CLOSED_GRACE = (
        "its issue is closed, and the error has occurred only in the grace period after the closing "
        "(filing.closing_grace, 15 minutes by default)"
    )
    RESOLVING = "was resolved; its issue will be closed soon"
    REOPENING = "occurred again after its issue was closed; the next run reopens the issue"
    OLD_RELEASE = "its issue is closed, and only releases from before the fix still fail"
    OTHER_MARKER_KEY = (
        "its issue cannot be updated, because another marker.key signed it; "
        "restore that file, or run aggregator refile"
    )
    FLAPPING = "its issue was reopened too often and stays closed; reopen it by hand if needed"
    CI_GREEN = "its issue is closed, because the failed step passed or was removed"
    CI_FLAKY = "its issue is closed, because the failure is flaky and has been rare lately"
    CI_BROKEN = "was flaky, and is now broken"
    CI_OF_FLEET = "its issue belongs to a fleet or another account, and is left alone"
    JOB_LATE = "a scheduled job did not run on time"
    JOB_ENDED = "its issue is closed, because the job ran again or was removed"
    NEW_ENVIRONMENT = "occurred in a further environment for the first time"
    NEW_CHAT = "has reached a further chat, through its severity or service"
    OUTAGE_RETURNED = "began again"
    PULL_READY = "a pull request is ready for review"
    PULL_WAITS = "a fix waits for an approval; read its diff, and comment /approve"
    PULL_FAILED = "a pull request is failing its checks; fix it or close it"
    PULL_WORKED = "a merged fix has worked, because its error was not seen for seven days"
    # never again
    NOT_PLANNED = "closed as not planned; for a new issue: aggregator refile"
    GONE = "its issue was deleted; for a new one: aggregator refile"
    MISSING = "its issue is missing on GitHub; if that continues, the issue counts as deleted"
    TRANSFERRED = "its issue was moved to a repository for which this fleet creates no issues"
    DUPLICATE_LOST = "closed as a duplicate of an issue that cannot be found; a person must decide"
    DUPLICATE_ELSEWHERE = (
        "closed as a duplicate of an issue in another repository; only a person reopens it"
    )
    # GitHub's refusals
    BAD_CREDENTIALS = "GitHub does not accept the token"
    FORBIDDEN = "GitHub denies the token access"
    REPOSITORY_MISSING = "the repository does not exist, or the token cannot see it"
    REPOSITORY_PUBLIC = "the repository is public, and filing.public_repositories does not list it"
    ISSUES_OFF = "the repository has issues disabled"
    REJECTED = "GitHub rejected the request"
    NO_TOKEN = "no GitHub token was found"  # noqa: S105  # a text about tokens
    LOCKED = "the issue is locked or has reached GitHub's comment limit"
    # membership
    NOT_A_MEMBER = "has not proved that it is a member of this fleet"
    OTHER_FLEET = "is a member of another fleet"
    FORGED = "is not signed with the right key"
    NOT_LET_IN = "has an invitation, but no member of the fleet has admitted it yet"
    INVITATION_EXPIRED = "asked to join after its invitation had expired"
    USED_UP = "has an invitation that is used up"
    BANNED = "was banned by an operator"
    OTHER_PROTOCOL = "has an incompatible version; install the same version on all machines"
    OTHER_WINDOW = "uses a different window length"
    # pages
    BELOW_HORIZON = "is too old to be counted"
    IN_THE_FUTURE = "is more than an hour ahead of this node's clock"
    BAD_PAGE = "is malformed, or is not correctly signed"
    BAD_MESSAGE = "is malformed, or comes from a newer version"
