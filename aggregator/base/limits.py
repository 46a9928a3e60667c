"""Sizes and counts that are accepted, in one place: the client keeps them, the node enforces them.

Standard library only: workers import this file.
"""

FRAME_BYTES = 256 * 1024  # one frame on the ingest socket, length prefix not counted
DEPTH = 32  # levels of nesting in one frame

COUNT = 1_000_000  # occurrences that one record may stand for
MESSAGE_CHARS = 8_192
MESSAGES_CHARS = 8_192  # the messages of all further exceptions together
# a type, module, function, service, release, environment or file name; a line of source too
NAME_CHARS = 256
SCHEDULE_CHARS = 128  # the schedule of a job, its time zone or its grace
USER_CHARS = 64  # the hash of an affected user
EXCEPTIONS = 32  # of one record: the chain and the members of groups
FRAMES = 200  # of one exception; the client keeps both ends and leaves out the middle
ALL_FRAMES = 500  # of all exceptions of a record together
VARIABLES = 50  # local variables of one frame; each has a name and a text of at most NAME_CHARS
SNIPPET_LINES = 5  # of source before the line of a frame, and as many after it
SNIPPET_CHARS = 160  # of each
FINGERPRINT_PARTS = 8
STACK_TRACE_CHARS = 32_768  # of a stack trace that is sent as text; the end counts
LOG_LINES = 1_000  # the client keeps 100 unless it was told otherwise
LOG_FIELDS = 20  # per record; the name and the text of a field have at most NAME_CHARS each
MACHINE_FACTS = 20  # per record
PACKAGE_VERSIONS = 30  # per record
LOG_LINE_CHARS = 2_000
AFFECTED_USERS = 2_000  # More users fill their bitmap, and it can no longer tell how many they are.
COUNTED_VALUES = 30  # A node counts only this many of the most common values of a tag or field.
OWN_FORMATS = 100  # per record; each has at most NAME_CHARS
CODE_WORDS = 300  # per record
WORD_CHARS = 64  # This limits the length of each code word.
CONTEXT_ITEMS = 200  # in any one map or list of the context
CONTEXT_CHARS = 4_096  # of one value in the context
CONTEXT_ALL_ITEMS = 2_000  # in the whole context, all levels together
CONTEXT_ALL_CHARS = 32_768  # in all names and values of the context together
INTEGER = 2**63  # numbers from -INTEGER up to below it; JSON has larger ones, MessagePack has not

SESSION_BYTES = 16
SEQUENCE = 2**53  # numbers of records in a session are lower; SQLite would hold more, JSON would not
CONNECTIONS = 1_024  # of one user to the ingest socket

MACHINE_CHARS = 64  # Linux allows no longer host name.
CONTAINER_ID = "[0-9a-f]{12}"  # Docker and Podman generate host names of this form.
HISTORY_DAYS = 30  # Daily counts are kept for this long.
CHAT_NAME = r"^[a-z0-9][a-z0-9_-]{0,49}\Z"
SEARCH_CHARS = 32_768  # of the text of a search, which may be a whole stack trace

SEVERITIES = ("low", "medium", "high", "critical")  # ascending

LATEST_MACHINES = 1_000  # that said goodbye, and as many others, in a brief list of machines
