"""Every setting: its type, its default and what it does.

To add a setting, add a field here. `config show` and `configs/error-aggregator.toml` are made from these classes.
Nothing leaves this machine by default.
The decisions in `aggregator/issues/` see only `FilingSettings`, which `settings_of` in `live.py` makes from this file.
The effect of a setting that only tests change begins with "For tests"; the documentation leaves it out.
"""

import os
from collections.abc import Mapping
from typing import Annotated, Any, Literal, NamedTuple, get_args

from msgspec import Meta, Struct, field
from msgspec.structs import fields

from aggregator.base import limits
from aggregator.issues.task import FilingSettings
from node.config.values import (
    ChatAddresses,
    Days,
    Duration,
    HostAndPort,
    Interval,
    ListenAddress,
    Lookback,
    MachineName,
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
    """The node itself and its state directory."""

    directory: Annotated[
        Text,
        "Directory in which the node stores its keys and its database. If empty, root and the systemd service use "
        "/var/lib/error-aggregator, and other accounts use $XDG_STATE_HOME/error-aggregator.",
    ] = ""
    service_default: Annotated[Text, "Service name for errors that are reported without a service."] = ""
    name: Annotated[
        MachineName,
        "Name of this machine in the fleet. If empty, it is the host name. A node in a container should be given "
        f"the name of its host. Only the first {limits.MACHINE_CHARS} characters are used.",
    ] = MachineName("")

    @property
    def machine_name(self) -> str:
        return (self.name or os.uname().nodename)[: limits.MACHINE_CHARS]


class Ingest(Struct, frozen=True):
    """The sockets that programs report to."""

    socket: Annotated[
        Text,
        "Path of the stream socket. If empty, the node uses $AGGREGATOR_SOCKET, or else "
        "$XDG_RUNTIME_DIR/error-aggregator/ingest.sock. The systemd service uses /run/error-aggregator/ingest.sock. "
        "Without $XDG_RUNTIME_DIR, an account's own node uses $XDG_STATE_HOME/error-aggregator/run/ingest.sock.",
    ] = ""
    datagram_socket: Annotated[
        Text,
        "Path of the datagram socket. If empty, it is datagram.sock in the directory of `ingest.socket`.",
    ] = ""
    socket_mode: Annotated[
        str,
        Meta(pattern=r"^0?[0-7]{3}\Z"),
        'File mode of the sockets, such as "0660". Under systemd, also set SocketMode= in the socket units.',
    ] = "0660"
    group: Annotated[
        Text,
        "Unix group that owns the sockets. If empty, it is the node's group. Under systemd, also set SocketGroup= in "
        "the socket units.",
    ] = ""
    spool: Annotated[
        tuple[Text, ...],
        "Directories in which programs store errors while no node is running. If empty, the node reads "
        "$AGGREGATOR_SPOOL, or else /var/spool/error-aggregator and $XDG_STATE_HOME/error-aggregator/spool.",
    ] = ()
    spool_interval: Annotated[Duration, "For tests: interval between spool scans."] = Duration("5s")


class Control(Struct, frozen=True):
    """The control socket, through which commands talk to the node."""

    socket: Annotated[
        Text,
        "Path of the control socket. If empty, it is control.sock in the directory of `ingest.socket`. "
        "Containers mount that directory, so the socket there is only a symbolic link into `node.directory`.",
    ] = ""
    metrics: Annotated[
        LoopbackPort,
        'Loopback address on which the node also serves /metrics for Prometheus, such as "127.0.0.1:9464". If '
        "empty, no port is opened.",
    ] = ""


class Sentry(Struct, frozen=True):
    """The port that receives errors from Sentry and OpenTelemetry SDKs."""

    listen: Annotated[
        LoopbackPort,
        f'Loopback address to listen on, such as "{SENTRY_ADDRESS}". If empty, the port is closed. `aggregator '
        "enable --sentry` sets it.",
    ] = ""
    remote_listen: Annotated[
        AnyPort,
        'A second address to listen on, for containers or a reverse proxy, such as "172.17.0.1:9465" or '
        '"0.0.0.0:9466". It has no TLS, and anybody who knows the key in the DSN can cause issues. If empty, there '
        "is no second address.",
    ] = ""
    key_hash: Annotated[
        KeyHash,
        "SHA-256 hash, as 64 hex digits, of a DSN key that the node accepts in addition to its own key. It lets all "
        "machines that are built from one image use the same DSN. `aggregator enable --sentry` sets it if it is "
        "empty.",
    ] = ""


class Bundle(Struct, frozen=True):
    """When an error gets an issue."""

    interval: Annotated[
        Interval,
        'How often issues are created and updated. With "15m", that happens at :00, :15, :30 and :45.',
    ] = Interval("15m")
    window: Annotated[Duration, "For tests: length of a window on a node without a fleet."] = Duration(
        "15m"
    )
    threshold: Annotated[
        Threshold, "An error gets an issue after this many occurrences within `lookback`."
    ] = 3
    lookback: Annotated[
        Lookback, "How long an occurrence counts towards the threshold. The maximum is one week."
    ] = Lookback("24h")
    thresholds: Annotated[
        Mapping[Severity, Threshold],
        f"Thresholds for individual severities ({', '.join(limits.SEVERITIES)}).",
    ] = field(default_factory=lambda: {"critical": 1})
    services: Annotated[
        Mapping[Text, Threshold], "Thresholds for individual services, such as { web = 25 }."
    ] = {}


class Filing(Struct, frozen=True):
    """Issues on GitHub."""

    issues: Annotated[
        bool, "Create GitHub issues from this machine. `aggregator enable --github-repo` sets it."
    ] = False
    paused: Annotated[
        bool,
        "Stop this machine from writing to GitHub. `aggregator pause` sets it, and `aggregator resume` clears it.",
    ] = False
    public_repositories: Annotated[
        tuple[Repository, ...],
        "Public repositories in which issues may be created. The node creates no issues in other public "
        "repositories.",
    ] = ()
    labels: Annotated[
        tuple[Text, ...],
        "Labels for a new issue, in addition to `error-aggregator`. A label may contain {severity}, {environment} "
        "or {priority}.",
    ] = FILING.labels
    title: Annotated[
        Text,
        "Template for the title of a new issue. It may contain {type}, {message}, {function}, {service} and "
        "{severity}.",
    ] = FILING.title
    stack_trace: Annotated[bool, "Include stack traces in issues."] = FILING.stack_trace
    code_owners: Annotated[
        bool,
        "Assign a new issue to the owner in CODEOWNERS of the failing file or a caller, unless a rule assigns it.",
    ] = FILING.code_owners
    closing_grace: Annotated[
        Pause, "How long a newly closed issue stays closed even if its error occurs again."
    ] = Pause(FILING.closing_grace)
    flap_limit: Annotated[
        Threshold,
        "How many times the fleet reopens an issue. After that, the issue stays closed until a person decides.",
    ] = FILING.flap_limit
    close_after: Annotated[
        QuietDays,
        "If an error has not occurred for this long, its issue announces that it will be closed in seven days. 0 "
        "turns automatic closing off.",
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
        "Send the values of messages, log lines and contexts, and local variables, to GitHub, coding agents and MCP "
        "clients. These values may contain personal data. Titles and notifications never have them. MCP clients also "
        "get an SDK's source lines around a failure.",
    ] = FILING.variables

    @property
    def is_on(self) -> bool:
        return self.issues and not self.paused


class Github(Struct, frozen=True):
    """The GitHub API, and which repository gets which errors. Tokens are never stored in the settings."""

    api_url: Annotated[
        str, Meta(pattern=r"^https?://[!-?A-~]+\Z"), "URL of the GitHub API, without credentials."
    ] = "https://api.github.com"
    repository: Annotated[
        RepositoryOrNone,
        'Repository for the issues of all services that are not in `routes`, as "owner/repository". If empty, these '
        "services get no issues.",
    ] = ""
    routes: Annotated[
        Mapping[Text, Repository],
        'The "owner/repository" for individual services, such as { checkout = "acme/shop" }.',
    ] = {}
    app_id: Annotated[
        Number,
        "ID of a GitHub App with which the node authenticates instead of a token. 0 means that there is no app.",
    ] = 0
    installation_id: Annotated[Number, "Installation ID of the GitHub App."] = 0
    app_key_file: Annotated[
        Text,
        "File that contains the GitHub App's private key. It must have mode 0600. If empty, the node reads the "
        "systemd credential github-app-key.",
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
        tuple[Repository, ...],
        "Repositories in which the node may open pull requests. If empty, it opens no pull requests.",
    ] = ()
    check: Annotated[
        tuple[Text, ...],
        'Command that must succeed before a fix is proposed, as a list such as ["make", "test"]. It runs in a '
        "sandbox.",
    ] = ()
    checks: Annotated[
        Mapping[Repository, Text],
        'Shell commands that replace `check` in individual repositories, such as { "acme/shop" = "npm ci && npm '
        'test" }.',
    ] = {}
    network: Annotated[
        bool,
        "Let checks reach public web servers and `hosts`. If false, fixes that install packages are not proposed.",
    ] = True
    protected: Annotated[
        tuple[Text, ...],
        'Files that a pull request may only change after `aggregator pulls approve`, such as "deploy/*".',
    ] = ()
    environment: Annotated[
        tuple[Text, ...],
        'Environment variables that the node passes on to checks, such as "PIP_INDEX_URL".',
    ] = ()
    hosts: Annotated[
        tuple[HostAndPort, ...],
        "Servers that checks and the coding agent may reach besides public web servers, such as "
        '"packages.corp:8443" or "localhost:5432". A host without a port has the port 443.',
    ] = ()
    optional_jobs: Annotated[
        tuple[Text, ...],
        'CI jobs that a fix may partly skip or allow to fail, such as "coverage" or "nightly.yml:*".',
    ] = ()
    model: Annotated[
        ModelName,
        'Language model of the coding agent, such as "anthropic/claude-sonnet-5-5". If empty, the agent is off.',
    ] = ""
    model_url: Annotated[
        str,
        Meta(pattern=r"^(https?://[!-?A-~]+)?\Z"),
        'URL of the server that runs `model`, without credentials, such as "http://localhost:8000/v1" for a model '
        "named `openai/NAME`.",
    ] = ""
    fallback_model: Annotated[ModelName, "Model that takes over if `model` fails."] = ""
    cost_per_attempt: Annotated[
        Dollars, "Cost in US dollars at which the coding agent stops one attempt to fix an error."
    ] = 1.0
    cost_per_day: Annotated[
        Dollars, "Maximum cost in US dollars of all attempts in 24 hours, for the whole fleet."
    ] = 10.0
    min_confidence: Annotated[
        float,
        Meta(ge=0, le=1),
        "The coding agent tries to fix an error only if its cause was classified with at least this confidence, "
        "from 0 to 1.",
    ] = 0.0
    engine: Annotated[
        tuple[Text, ...],
        "Your own coding agent, as a list of a program and its arguments. It runs instead of `model`, for errors "
        "that no built-in fixer can repair.",
    ] = ()
    copilot: Annotated[
        tuple[Repository, ...],
        "Repositories in which Copilot is assigned the issues that no built-in fixer can repair. They must also be "
        "in `repositories`.",
    ] = ()
    review: Annotated[
        tuple[Repository, ...], "Repositories in which Copilot reviews the fleet's pull requests."
    ] = ()
    review_all: Annotated[
        tuple[Repository, ...], "Repositories in which Copilot reviews all pull requests."
    ] = ()
    model_price: Annotated[
        Price,
        'Prices of `model` in US dollars per million input tokens and per million output tokens, such as "3,15". If '
        "empty, the node uses its built-in price list.",
    ] = Price("")
    fallback_model_price: Annotated[
        Price, "Prices of `fallback_model`, in the same form as `model_price`."
    ] = Price("")
    labels: Annotated[
        tuple[Label, ...], "Labels for a new pull request. Each label may have up to 50 characters."
    ] = FILING.pull_labels
    model_timeout: Annotated[Duration, "Maximum time to wait for one response from a model."] = Duration(
        "5m"
    )
    model_tokens: Annotated[
        int,
        Meta(ge=1, le=1_000_000),
        "Maximum number of tokens in one response from a model, including its reasoning.",
    ] = 8192
    ignore_checks: Annotated[
        tuple[Text, ...],
        "Commit statuses, app checks and workflows that the node ignores when it decides whether a draft pull "
        'request has passed, such as "Vercel*".',
    ] = ()
    drafts_per_hour: Annotated[
        Number, "Maximum new pull requests per hour in each repository, for the whole fleet."
    ] = FILING.draft_limits.hour
    drafts_per_day: Annotated[
        Number, "Maximum new pull requests per day in each repository, for the whole fleet."
    ] = FILING.draft_limits.day
    read_only: Annotated[
        tuple[Text, ...],
        'Directories that checks and the coding agent may read, such as "/opt/conda/envs/shop". Error text can steer '
        "the agent to publish their contents.",
    ] = ()
    trusted_ci: Annotated[
        tuple[Repository, ...],
        "Repositories whose CI may run a coding agent's change without an approval, even with secrets, write "
        "permissions or self-hosted runners.",
    ] = ()

    def allows(self, repository: str) -> bool:
        return repository.lower() in map(str.lower, self.repositories)

    def trusts_ci(self, repository: str) -> bool:
        return repository.lower() in map(str.lower, self.trusted_ci)

    def check_of(self, repository: str) -> tuple[str, ...]:
        own = (line for name, line in self.checks.items() if name.lower() == repository.lower())
        return next((("sh", "-ec", line) for line in own if line), self.check)


class Ci(Struct, frozen=True):
    """Failed runs of GitHub Actions."""

    enabled: Annotated[
        bool,
        "Watch GitHub Actions, and count failed runs as errors. `aggregator enable --ci` sets it for the whole "
        "fleet.",
    ] = False
    repositories: Annotated[
        tuple[Repository, ...],
        "Repositories to watch, out of the repositories that get issues. If empty, all of them are watched.",
    ] = ()
    branches: Annotated[
        tuple[Text, ...], 'Branches to watch in addition to the default branch, such as "release/*".'
    ] = ()
    workflows: Annotated[
        tuple[Text, ...],
        'Workflows to watch, by name or file name, such as "test-*.yml". If empty, all workflows are watched.',
    ] = ()
    excluded_workflows: Annotated[tuple[Text, ...], "Workflows not to watch, by name or file name."] = ()
    patterns: Annotated[
        str,
        "File with your own patterns for logs and errors. A relative path starts at the directory of the "
        "configuration file.",
    ] = ""
    interval: Annotated[Duration, "For tests: time between two polls."] = Duration("20s")


class Notify(Struct, frozen=True):
    """Notifications by chat, e-mail, command or webhook."""

    command: Annotated[
        tuple[Text, ...],
        "Command that receives each notification as JSON on standard input, as a list of a program and its "
        "arguments. It runs without a shell.",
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
    timeout: Annotated[
        Duration, "Timeout for `command`, and for each attempt to send a notification."
    ] = Duration("10s")
    chat: Annotated[
        ChatAddresses,
        "Apprise URLs of chats, pagers and e-mail recipients, separated by spaces. They are secrets, so prefer the "
        "systemd credential notify-chat, which takes precedence, or AGGREGATOR_NOTIFY_CHAT.",
    ] = ChatAddresses("")
    chats: Annotated[
        Mapping[ChatName, ChatAddresses],
        Meta(max_length=CHATS),
        f"Up to {CHATS} chats that rules can notify by name, each with URLs as in `chat`. A name consists of letters, "
        "digits, - and _. The systemd credential notify-chats takes precedence.",
    ] = {}
    digest: Annotated[
        Literal["off", "daily", "weekly"],
        "Whether to send a summary of the errors: off, daily at 06:00 UTC, or weekly on Mondays.",
    ] = "off"


class Web(Struct, frozen=True):
    """The web page."""

    url: Annotated[
        str,
        Meta(pattern=r"^(https?://[A-Za-z0-9\[][A-Za-z0-9._:\]-]{0,200}/?)?\Z"),
        'Address at which people open the web page, such as "https://errors.example.org", without a path or a '
        "secret. Notifications and issues link to it.",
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

    samples: Annotated[
        Days,
        "How long the node keeps samples. A sample is an occurrence, with its stack trace and log lines, that is "
        "kept longer than other occurrences and is copied to other machines.",
    ] = Days("30d")
    size: Annotated[
        Size,
        "Database size above which the node deletes stack traces and log lines. Counts are kept.",
    ] = Size("1GiB")


class Occurrences(Struct, frozen=True):
    """The recent occurrences of each error, which this machine keeps for seven days."""

    size: Annotated[
        Room,
        "Maximum disk space for recent occurrences. A light node uses at most 4MiB. With 0, the node keeps no "
        "recent occurrences and deletes their file.",
    ] = Room("256MiB")
    requests: Annotated[
        bool,
        "Also store the path and query of each occurrence's request. From an SDK, also store the request's body, and "
        "the user's id and e-mail address.",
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
    listen: Annotated[
        tuple[ListenAddress, ...],
        "Addresses on which the node listens for other nodes, in the multiaddr format of libp2p.",
    ] = (
        ListenAddress("/ip4/0.0.0.0/tcp/4718"),  # IPFS uses 4001, the usual port of libp2p
    )
    announce: Annotated[
        tuple[TransportAddress, ...],
        "Addresses at which other nodes reach this node, if they differ from `listen`.",
    ] = ()
    seeds: Annotated[
        tuple[NodeAddress, ...],
        "Nodes to contact first, in addition to the nodes in the invitation, such as "
        '"/ip4/192.0.2.1/tcp/4718/p2p/12D3KooW…". A DNS name needs no peer id: "/dns/errors.example.org/tcp/4718".',
    ] = ()
    mdns: Annotated[bool, "Discover other nodes on the local network with multicast DNS."] = False
    max_links: Annotated[
        int, Meta(ge=2, le=32), "Maximum number of connections to other nodes, from 2 to 32."
    ] = 16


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
