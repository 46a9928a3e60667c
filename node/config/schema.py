"""Every setting: its type, its default and what it does.

To add a setting, add a field here. `config show` and `configs/error-aggregator.toml` are made from these classes.
Nothing leaves this machine by default.
The decisions in `aggregator/issues/` see only `FilingSettings`, which `settings_of` in `live.py` makes from this file.
The effect of a setting that only tests change begins with "For tests"; the documentation leaves it out.
"""

from collections.abc import Mapping
from typing import Annotated, Any, Literal, NamedTuple, get_args

from msgspec import Meta, Struct, field
from msgspec.structs import fields

from aggregator import limits
from aggregator.issues.task import FilingSettings
from node.config.values import (
    ChatAddresses,
    Days,
    Duration,
    Interval,
    ListenAddress,
    Lookback,
    NodeAddress,
    Pause,
    Price,
    QuietDays,
    Room,
    Secret,
    Size,
    TransportAddress,
    Webhook,
)

FILING = FilingSettings(node="", login="", marker_key=b"")  # has the defaults of filing

Text = Annotated[str, Meta(pattern=r"^[^\x00-\x1f]*\Z")]
Label = Annotated[Text, Meta(max_length=50)]  # GitHub's limit
Repository = Annotated[str, Meta(pattern=r"^[A-Za-z0-9][A-Za-z0-9-]{0,38}/[A-Za-z0-9._-]{1,100}\Z")]
RepositoryOrNone = Annotated[
    str, Meta(pattern=r"^([A-Za-z0-9][A-Za-z0-9-]{0,38}/[A-Za-z0-9._-]{1,100})?\Z")
]
LoopbackPort = Annotated[str, Meta(pattern=r"^((localhost|127\.[0-9.]+|\[::1\]):[0-9]{1,5})?\Z")]
AnyPort = Annotated[str, Meta(pattern=r"^((localhost|[0-9.]{7,15}|\[[0-9a-f:]{2,39}\]):[0-9]{1,5})?\Z")]
KeyHash = Annotated[str, Meta(pattern=r"^([0-9a-f]{64})?\Z")]
ModelName = Annotated[str, Meta(pattern=r"^(\w[\w.:@+/-]{0,200})?\Z")]
Dollars = Annotated[float, Meta(ge=0.01, le=100_000)]
Threshold = Annotated[int, Meta(ge=1, le=2**31)]
Number = Annotated[int, Meta(ge=0, le=2**31)]
Severity = Annotated[str, Meta(pattern=rf"^({'|'.join(limits.SEVERITIES)})\Z")]
CHAT_NAME = limits.CHAT_NAME
ChatName = Annotated[str, Meta(pattern=CHAT_NAME)]
CHATS = 50  # named ones on a machine; its presence must have room for them
SENTRY_ADDRESS = "127.0.0.1:9465"  # unless the operator chooses another one
EventKind = Literal[
    "first", "regression", "filed", "failure", "breaker", "human", "pull", "spike", "offline", "workflow"
]


class Node(Struct, frozen=True):
    """This node and its state."""

    directory: Annotated[
        Text,
        "Where the node keeps its key and database. Empty: /var/lib/error-aggregator for root and for the service, "
        "else $XDG_STATE_HOME/error-aggregator.",
    ] = ""
    service_default: Annotated[Text, "The service of errors that name none."] = ""


class Ingest(Struct, frozen=True):
    """The sockets that programs report to."""

    socket: Annotated[
        Text,
        "The stream socket. Empty: $AGGREGATOR_SOCKET, else "
        "$XDG_RUNTIME_DIR/error-aggregator/ingest.sock. The service uses /run/error-aggregator/ingest.sock. "
        "Without $XDG_RUNTIME_DIR, a user's own node uses $XDG_STATE_HOME/error-aggregator/run/ingest.sock.",
    ] = ""
    datagram_socket: Annotated[Text, "The datagram socket. Empty: datagram.sock beside `socket`."] = ""
    socket_mode: Annotated[
        str,
        Meta(pattern=r"^0?[0-7]{3}\Z"),
        'Mode of the sockets, such as "0660". Under systemd, set SocketMode= in the socket units.',
    ] = "0660"
    group: Annotated[
        Text,
        "Group that owns the sockets. Empty: the node's group. Under systemd, set SocketGroup= in the socket units.",
    ] = ""
    spool: Annotated[
        tuple[Text, ...],
        "Directories where programs store errors while no node is running. Empty: $AGGREGATOR_SPOOL, else "
        "/var/spool/error-aggregator and $XDG_STATE_HOME/error-aggregator/spool.",
    ] = ()
    spool_interval: Annotated[Duration, "For tests: interval between spool scans."] = Duration("5s")


class Control(Struct, frozen=True):
    """The control socket, which the CLI uses."""

    socket: Annotated[Text, "Its path. Empty: control.sock beside `ingest.socket`."] = ""
    metrics: Annotated[
        LoopbackPort,
        'Loopback address that also serves /metrics, such as "127.0.0.1:9464". Empty: none.',
    ] = ""


class Sentry(Struct, frozen=True):
    """The port for programs with a Sentry SDK."""

    listen: Annotated[
        LoopbackPort,
        f'Loopback address, such as "{SENTRY_ADDRESS}". Empty: none. `aggregator enable --sentry` sets it.',
    ] = ""
    remote_listen: Annotated[
        AnyPort,
        'A second address, for containers or a reverse proxy, such as "172.17.0.1:9465" or "0.0.0.0:9466". It has no '
        "TLS, and anybody who has the key can cause issues. Empty: none.",
    ] = ""
    key_hash: Annotated[
        KeyHash,
        "SHA-256 of a key that the node accepts beside its own, as 64 hex digits. So one DSN serves all machines of an "
        "image. `aggregator enable --sentry` sets it if it is empty.",
    ] = ""


class Bundle(Struct, frozen=True):
    """When an error gets an issue."""

    interval: Annotated[
        Interval, "Interval between runs that create and update issues. 15m: at :00, :15, :30 and :45."
    ] = Interval("15m")
    window: Annotated[Duration, "For tests: length of a window on a node without a fleet."] = Duration(
        "15m"
    )
    threshold: Annotated[
        Threshold, "An error gets an issue after this many occurrences within `lookback`."
    ] = 3
    lookback: Annotated[
        Lookback, "How long an occurrence counts towards the threshold. At most a week."
    ] = Lookback("24h")
    thresholds: Annotated[
        Mapping[Severity, Threshold],
        f"Thresholds for individual severities ({', '.join(limits.SEVERITIES)}).",
    ] = field(default_factory=lambda: {"critical": 1})
    services: Annotated[Mapping[Text, Threshold], "Thresholds for individual services."] = {}


class Filing(Struct, frozen=True):
    """Issues on GitHub."""

    issues: Annotated[bool, "Create issues."] = False
    paused: Annotated[bool, "Pause all writes to GitHub. All other settings keep their values."] = False
    public_repositories: Annotated[
        tuple[Repository, ...],
        "Public repositories that may get issues. Any other public repository gets none.",
    ] = ()
    labels: Annotated[tuple[Text, ...], "Labels for a new issue, in addition to `error-aggregator`."] = (
        FILING.labels
    )
    title: Annotated[Text, "Title of a new issue."] = FILING.title
    stack_trace: Annotated[bool, "Include stack traces in issues."] = FILING.stack_trace
    code_owners: Annotated[
        bool,
        "Assign a new issue to the owner of the failing file in CODEOWNERS, unless a rule names an assignee.",
    ] = FILING.code_owners
    closing_grace: Annotated[
        Pause, "How long a newly closed issue stays closed even if its error occurs again."
    ] = Pause(FILING.closing_grace)
    flap_limit: Annotated[Threshold, "How often an issue is reopened before a person has to decide."] = (
        FILING.flap_limit
    )
    close_after: Annotated[
        QuietDays,
        "How long an error must be quiet before its issue announces that it will close in seven days. 0: never.",
    ] = QuietDays(FILING.close_after)
    issues_per_hour: Annotated[
        Number, "Maximum new issues per hour in each repository, for the whole fleet."
    ] = FILING.caps.hour
    issues_per_day: Annotated[
        Number, "Maximum new issues per day in each repository, for the whole fleet."
    ] = FILING.caps.day
    takeover_age: Annotated[
        Duration, "For tests: age of an unchanged claim before another node may take it over."
    ] = Duration(FILING.takeover_age)
    create_deadline: Annotated[
        Duration, "For tests: maximum time from winning a claim to creating the issue."
    ] = Duration("20s")
    relist_gap: Annotated[
        Duration,
        "For tests: time between searches before the node concludes that an issue is missing.",
    ] = Duration(FILING.relist_gap)
    scan_missing: Annotated[
        Threshold, "For tests: the search for an issue ends after this many missing issue numbers."
    ] = FILING.missing_in_a_row
    update_interval: Annotated[
        Duration, "For tests: minimum time between updates of the counts in an issue."
    ] = Duration(FILING.update_interval)
    variables: Annotated[
        bool,
        "Also give local variables, extra data, custom contexts, span attributes and log fields to GitHub, "
        "coding agents and MCP. They may hold personal data.",
    ] = FILING.variables

    @property
    def is_on(self) -> bool:
        return self.issues and not self.paused


class Github(Struct, frozen=True):
    """The GitHub API, and which repository gets which errors. Tokens are never kept in this file."""

    api_url: Annotated[
        str, Meta(pattern=r"^https?://[!-?A-~]+\Z"), "URL of the GitHub API, without credentials."
    ] = "https://api.github.com"
    repository: Annotated[
        RepositoryOrNone,
        '"owner/repository" for all services without a route. Empty: they get no issues.',
    ] = ""
    routes: Annotated[Mapping[Text, Repository], '"owner/repository" for individual services.'] = {}
    app_id: Annotated[
        Number, "ID of a GitHub App that creates the issues, instead of a token. 0: none."
    ] = 0
    installation_id: Annotated[Number, "Installation ID of the GitHub App."] = 0
    app_key_file: Annotated[
        Text,
        "File with the GitHub App's private key, mode 0600. Empty: the systemd credential github-app-key.",
    ] = ""
    write_interval: Annotated[Pause, "For tests: minimum time between writes to GitHub."] = Pause("1s")

    @property
    def repositories(self) -> list[str]:
        """All repositories that get issues."""
        return sorted({self.repository, *self.routes.values()} - {""})

    @property
    def site(self) -> str:
        """The address of the web pages. On an enterprise server, the API is a path below it."""
        api = self.api_url.rstrip("/").removesuffix("/api/v3")
        return api.replace("://api.", "://") if api.endswith((".github.com", ".ghe.com")) else api


class Pulls(Struct, frozen=True):
    """Pull requests that fix errors."""

    repositories: Annotated[
        tuple[Repository, ...], "Repositories that may get pull requests. All others get none."
    ] = ()
    check: Annotated[
        tuple[Text, ...],
        'Program and arguments that must succeed with every fix, such as ["make", "test"]. It runs in a sandbox.',
    ] = ()
    checks: Annotated[
        Mapping[Repository, Text],
        'A shell command instead of `check` for individual repositories, such as "npm ci && npm test".',
    ] = {}
    network: Annotated[
        bool, "Let checks use the network. If false, fixes that install packages are not proposed."
    ] = True
    protected: Annotated[
        tuple[Text, ...],
        'Files that a pull request may only change after `aggregator pulls approve`, such as "deploy/*".',
    ] = ()
    environment: Annotated[
        tuple[Text, ...],
        'Environment variables that the node passes on to checks, such as "PIP_INDEX_URL".',
    ] = ()
    optional_jobs: Annotated[
        tuple[Text, ...],
        'CI jobs that a fix may skip in part or allow to fail, such as "coverage" or "nightly.yml:*".',
    ] = ()
    model: Annotated[
        ModelName, 'Model of the coding agent, such as "anthropic/claude-sonnet-5-5". Empty: no agent.'
    ] = ""
    model_url: Annotated[
        str,
        Meta(pattern=r"^(https?://[!-?A-~]+)?\Z"),
        'URL of a server for `model`, without credentials, such as "http://localhost:8000/v1" for `openai/NAME`.',
    ] = ""
    fallback_model: Annotated[ModelName, "Model that takes over if `model` fails."] = ""
    cost_per_attempt: Annotated[Dollars, "US dollars after which an attempt of `model` stops."] = 1.0
    cost_per_day: Annotated[Dollars, "US dollars for all attempts of the fleet in 24 hours."] = 10.0
    min_confidence: Annotated[
        float, Meta(ge=0, le=1), "Confidence in the cause of an error, from 0 to 1, that an agent needs."
    ] = 0.0
    engine: Annotated[
        tuple[Text, ...],
        "Program and arguments instead of `model`, for errors that no fixer can repair.",
    ] = ()
    copilot: Annotated[
        tuple[Repository, ...],
        "Repositories in which Copilot gets the issues that no fixer can repair. List them in `repositories`, too.",
    ] = ()
    review: Annotated[
        tuple[Repository, ...], "Repositories in which Copilot reviews our pull requests."
    ] = ()
    review_all: Annotated[
        tuple[Repository, ...], "Repositories in which Copilot reviews all pull requests."
    ] = ()
    model_price: Annotated[
        Price,
        'US dollars for a million input and output tokens of `model`, such as "3,15". Empty: the built-in table.',
    ] = Price("")
    fallback_model_price: Annotated[Price, "The same for `fallback_model`."] = Price("")
    labels: Annotated[
        tuple[Label, ...], "Labels for a new pull request, each of up to 50 characters."
    ] = FILING.pull_labels
    model_timeout: Annotated[Duration, "Maximum time for one answer of a model."] = Duration("5m")
    model_tokens: Annotated[
        int, Meta(ge=1, le=1_000_000), "Maximum tokens in one answer of a model, with its reasoning."
    ] = 8192
    ignore_checks: Annotated[
        tuple[Text, ...],
        'Statuses, checks of apps and workflows that do not count for a draft, such as "Vercel*".',
    ] = ()
    drafts_per_hour: Annotated[
        Number, "Maximum new pull requests per hour in each repository, for the whole fleet."
    ] = FILING.draft_limits.hour
    drafts_per_day: Annotated[
        Number, "Maximum new pull requests per day in each repository, for the whole fleet."
    ] = FILING.draft_limits.day

    def allows(self, repository: str) -> bool:
        return repository.lower() in map(str.lower, self.repositories)

    def check_of(self, repository: str) -> tuple[str, ...]:
        own = (line for name, line in self.checks.items() if name.lower() == repository.lower())
        return next((("sh", "-ec", line) for line in own if line), self.check)


class Ci(Struct, frozen=True):
    """Failed runs of GitHub Actions."""

    enabled: Annotated[bool, "Watch workflows. `aggregator enable --ci` sets it for the fleet."] = False
    repositories: Annotated[
        tuple[Repository, ...], "Which of the repositories that get issues are watched. Empty: all."
    ] = ()
    branches: Annotated[
        tuple[Text, ...], 'Watched branches besides the default one, such as "release/*".'
    ] = ()
    workflows: Annotated[
        tuple[Text, ...], 'Watched workflows, by name or file, such as "test-*.yml". Empty: all.'
    ] = ()
    excluded_workflows: Annotated[
        tuple[Text, ...], "Workflows that are not watched, by name or file."
    ] = ()
    patterns: Annotated[
        str, "File with your own patterns for logs and errors, relative to the configuration file."
    ] = ""
    interval: Annotated[Duration, "For tests: time between two polls."] = Duration("20s")


class Notify(Struct, frozen=True):
    """Notifications by chat, e-mail, command or webhook."""

    command: Annotated[
        tuple[Text, ...],
        "Program and arguments that get each notification as JSON on standard input. No shell is involved.",
    ] = ()
    webhook: Annotated[
        Webhook,
        "An HTTPS URL that receives each notification as JSON. It is a secret, so prefer the systemd credential "
        "notify-webhook, which takes precedence, or AGGREGATOR_NOTIFY_WEBHOOK.",
    ] = Webhook("")
    events: Annotated[
        tuple[EventKind, ...], f"Events that cause a notification: {', '.join(get_args(EventKind))}."
    ] = get_args(EventKind)
    interval: Annotated[Duration, "Minimum time between notifications."] = Duration("10s")
    timeout: Annotated[Duration, "Maximum time for the command, or for one attempt to post."] = Duration(
        "10s"
    )
    chat: Annotated[
        ChatAddresses,
        "Addresses of chats, pagers and e-mail in the form of Apprise, separated by blanks. They are secrets, so "
        "prefer the systemd credential notify-chat, which takes precedence, or AGGREGATOR_NOTIFY_CHAT.",
    ] = ChatAddresses("")
    chats: Annotated[
        Mapping[ChatName, ChatAddresses],
        Meta(max_length=CHATS),
        f"Up to {CHATS} chats that rules can name, each with addresses as in `chat`. "
        "A name has letters, digits, - and _. The systemd credential notify-chats takes precedence.",
    ] = {}


class Web(Struct, frozen=True):
    """The web page."""

    url: Annotated[
        str,
        Meta(pattern=r"^(https?://[A-Za-z0-9\[][A-Za-z0-9._:\]-]{0,200}/?)?\Z"),
        'Where people open the page, such as "https://errors.example.org", without a path or a secret. '
        "Notifications and issues link to it.",
    ] = ""


class Client(Struct, frozen=True):
    """Data that programs on this machine attach to their errors."""

    max_log_lines: Annotated[
        int,
        Meta(ge=0, le=limits.LOG_LINES),
        f"Number of recent log lines to include, at most {limits.LOG_LINES}.",
    ] = 100
    include_stack_trace: Annotated[bool, "Include the stack trace."] = True


class Retention(Struct, frozen=True):
    """How long data is kept."""

    samples: Annotated[Days, "How long the node keeps stack traces and log lines."] = Days("30d")
    size: Annotated[
        Size,
        "Database size above which the node deletes stack traces and log lines. Counts are kept.",
    ] = Size("1GiB")


class Occurrences(Struct, frozen=True):
    """The single occurrences that this machine keeps for seven days, beside its samples."""

    size: Annotated[
        Room, "Room for them on disk; on a light node at most 4MiB. 0: keep none, and delete their file."
    ] = Room("256MiB")
    requests: Annotated[
        bool,
        "Those from an SDK also keep the request's path, query and body, and the user's id and e-mail address.",
    ] = False


class Log(Struct, frozen=True):
    """The node's own log, on standard error."""

    level: Annotated[
        Literal["debug", "info", "warning", "error"],
        "Least severe level to log: debug, info, warning or error.",
    ] = "info"
    format: Annotated[Literal["text", "json"], "Log format: text or json."] = "text"


class Network(Struct, frozen=True):
    """Connections to other nodes. These settings apply only after `init` or `join`."""

    enabled: Annotated[bool, "Connect to the other nodes in the fleet."] = True
    listen: Annotated[tuple[ListenAddress, ...], "Addresses to listen on."] = (
        ListenAddress("/ip4/0.0.0.0/tcp/4718"),  # IPFS uses 4001, the usual port of libp2p
    )
    announce: Annotated[
        tuple[TransportAddress, ...],
        "Addresses at which other nodes reach this one, if they differ from `listen`.",
    ] = ()
    seeds: Annotated[
        tuple[NodeAddress, ...],
        'Nodes to contact first, such as "/ip4/192.0.2.1/tcp/4718/p2p/12D3KooW…", besides those in the invitation. '
        'A DNS name needs no peer id: "/dns/errors.example.org/tcp/4718".',
    ] = ()
    mdns: Annotated[bool, "Look for nodes on the local network."] = False
    max_links: Annotated[int, Meta(ge=2, le=32), "Maximum connections to other nodes, 2 to 32."] = 16


class Config(Struct, frozen=True):
    """All settings. The node reads and checks them at start and after `aggregator reload`."""

    node: Node = Node()
    ingest: Ingest = Ingest()
    control: Control = Control()
    sentry: Sentry = Sentry()
    bundle: Bundle = Bundle()
    filing: Filing = Filing()
    github: Github = Github()
    pulls: Pulls = Pulls()
    ci: Ci = Ci()
    notify: Notify = Notify()
    client: Client = Client()
    retention: Retention = Retention()
    occurrences: Occurrences = Occurrences()
    log: Log = Log()
    network: Network = Network()
    web: Web = Web()


class Setting(NamedTuple):
    """A field of a section."""

    section: str
    name: str
    type: Any
    effect: str

    @property
    def key(self) -> str:
        return f"{self.section}.{self.name}"

    @property
    def variable(self) -> str:
        """The environment variable that overrides it."""
        return f"AGGREGATOR_{self.section}_{self.name}".upper()

    @property
    def is_secret(self) -> bool:
        return isinstance(self.default, Secret) or ChatAddresses in get_args(self.type.__origin__)

    @property
    def for_tests(self) -> bool:
        return self.effect.startswith("For tests")

    @property
    def default(self) -> Any:
        return value_of(Config(), self.key)


def value_of(config: Config, key: str) -> Any:
    """The value of a key such as `bundle.interval`."""
    section, _, name = key.partition(".")
    return getattr(getattr(config, section), name)


SECTIONS: Mapping[str, Any] = {section.name: section.type for section in fields(Config)}
SETTINGS: Mapping[str, Setting] = {
    f"{section}.{each.name}": Setting(section, each.name, each.type, each.type.__metadata__[-1])
    for section, made_of in SECTIONS.items()
    for each in fields(made_of)
}
