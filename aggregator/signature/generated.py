"""Code that no author of the program wrote: names that tools generate, and the functions of runtimes."""

import re

# A stack trace that was read from text has `.` in place of `$`.
_PROXY = re.compile(
    r"[$.]{1,2}(?:Hibernate(?:Basic)?Proxy|ByteBuddy|MockitoMock|(?:Enhancer|FastClass|KeyFactory)By\w{1,40}+)[$.].*"
    r"|\$auxiliary\$.*|[$.]{2}(?:Lambda\b|ExternalSyntheticLambda).*|_[$.]{2}_(?:jvst|javassist|Weld).*"
    r"|(?:\A|(?:proxy\d{0,4}+)?\.)[$.]Proxy\d{1,9}+\Z|(?<=Generated)\w{1,30}Accessor\d{1,9}+\Z"
    r"|_(?:Accessor|Instantiator)_[a-z0-9]{5,7}\Z|(?<=[A-Za-z])\${1,2}(?=[a-f]{0,15}\d)[0-9a-f]{7,32}\Z"
)
_COUNTED_PROXY = re.compile(r"(?<=SpringCGLIB[$.]{2})\d{1,9}+")  # the first one is 0
# The groups of a match stay.
_NUMBERED = re.compile(
    r"\Alambda\$(\w{1,200}+)\$[0-9a-f$]{1,20}+\Z"  # Java
    r"|(\$lambda|\$anonfun\$\w{1,99}+|\baccess)[$\-]\d{1,9}+"  # Kotlin, Scala
    r"|(>[bd]|DisplayClass|\blambda_method)[_\d]{1,20}+"  # C#
    r"|(\$eval|\b[Ss]cript)\d{3,20}+"  # Clojure, Groovy
    r"|__{1,3}+\d{3,20}+(?:_{1,3}+\d{1,20}+){0,3}(?![A-Za-z])"  # templates of Rails, Clojure
    r"|\A(__[A-Za-z_]{1,99})_\d{3,20}+\Z"  # TensorFlow, Tilt
    r"|(?:_|::h|\$)(?=[a-f]{0,20}\d)(?!20\d{10,12}(?![0-9a-f]))[0-9a-f]{12,64}+(?:_\d{1,20}+)?(?![A-Za-z])"  # hashes
    r"|\.(?:llvm|constprop|isra|part|lto_priv|cold)\.\d{1,20}+"  # C
    r"|(@anonymous)[^:]{0,200}+:\d{1,9}+\$[0-9a-f]{1,8}+|(\{closure):[^{}]{1,200}:\d{1,9}(?=\})"  # PHP
)
_DIGIT = re.compile(r"\d")

_SCRIPT = re.compile(r"\A(.{1,200}?)(?:\.(?:chunk|bundle|min|esm|entry))?\.[cm]?js\Z")
_HASH = re.compile(r"(?:\A|(?<=[.\-_]))(?:[0-9a-f]{6,64}|[\w\-]{8}|[A-Za-z0-9]{9,22})\Z")
_HEX = re.compile(r"\A(?:[0-9a-f]{8,64}|(?=[a-f]{0,6}\d)[0-9a-f]{6,7})\Z")
# Words that a person has joined: `user-api`, `myWidget`, `toJSON`, `oauth2cb`.
_CHOSEN = re.compile(
    r"\A(?:[a-z_\-]*+\d{0,4}+[a-z_\-]*+"
    r"|(?:[a-z]{2,22}+|[a-z]\d{1,2}[a-z]?)?(?>(?:[\-_]?(?:(?=.[a-z]{0,3}(?<=[AEIOUaeiouy]))[A-Z][a-z]{2,21}+"
    r"|API|URL|JSON|HTML|HTTP|XML|CSV|PDF|SQL|DOM|DB|UI|I[Ddn]|By|To|Of|On|Up|V?\d{1,3}+\Z)){1,6}))\Z"
)
# Small letters and digits in an order that words hardly have.
_UNSPEAKABLE = re.compile(
    r"[b-df-hj-np-tv-xz]{5}|q[a-km-tv-z]|j[b-df-hj-np-rtv-z]|[vz][bcdfhjkmnqstwx]|[bcdfghkpw][xzq]"
    r"|(?<!\d)(?!2|18|11|64|32|3d|8s|(?<=[svh])\d)\d{1,4}[a-z]"
)
_BUILT = ("/assets/", "/chunks/", "/_nuxt/", "/_astro/", "/immutable/", "/_next/")

_JVM = re.compile(
    r"\A(?:javax?|jakarta|jdk|sun|kotlinx?|scala|groovy|clojure|androidx?|dalvik|akka|reactor|okhttp3|okio|retrofit2"
    r"|feign|junit|ch\.qos|net\.(?:bytebuddy|sf\.cglib)|redis\.clients|software\.amazon|oracle\.jdbc"
    r"|com\.(?:sun|android|fasterxml|zaxxer|mysql|mongodb|amazonaws|rabbitmq|microsoft\.sqlserver"
    r"|google\.(?:common|gson|inject|protobuf))"
    r"|io\.(?:netty|grpc|vertx|quarkus|micronaut|micrometer|undertow|ktor|reactivex|lettuce|smallrye|sentry"
    r"|opentelemetry)"
    r"|org\.(?:springframework|apache|junit|testng|eclipse|hibernate|jboss|glassfish|postgresql|mariadb|h2|sqlite|jooq"
    r"|mybatis|quartz|slf4j|mockito|aspectj|codehaus|gradle|json|yaml|thymeleaf))\."
)
_JVM_FILES = (".java", ".kt", ".scala", ".groovy", ".clj")
# Every panic, abort or throw passes through these.
_RAISES = re.compile(
    r"\A(?:_{0,2}rust_(?:begin_unwind|panic|start_panic|end_short)|__rustc\b|sentry_(?:panic|backtrace|core)::"
    r"|(?:core|std)::(?:panicking::(?!try|catch)|panic::panic_any|(?:option|result)::|slice::index::|process::abort)"
    r"|std::(?:terminate|__throw_|__terminate|rethrow_exception|sys[\w:]{1,40}(?:abort_internal|__rust_end_short))"
    r"|__cxa_(?:re)?throw|__cxxabiv1::|__gnu_cxx::__verbose|_CxxThrowException|objc_exception_throw|__exceptionPre"
    r"|_{0,2}(?:GI_{1,3})?(?:pthread_kill|assert_(?:fail|rtn)|libc_message|stack_chk_fail|fortify_fail)"
    r"|(?:__GI_)?(?:abort|raise|gsignal|tgkill|malloc_printerr|__restore_rt|_sigtramp|RaiseException)\Z"
    r"|_assertionFailure|_fatalErrorMessage|_?swift_(?:unexpectedError|willThrow|runtime_on_report))"
)
_RAISES_IN = re.compile(
    r"\A(?:runtime\.(?:gopanic|goPanic|panic|sigpanic|throw|fatal)|log\.(?:Panic|Fatal)"
    r"|System\.(?:ThrowHelper|Runtime\.ExceptionServices)\.)"
)
_COMPILED_FILES = (".c", ".cc", ".cpp", ".h", ".m", ".mm", ".S", ".rs", ".go", ".cs", ".swift")


def without_proxy(module: str) -> str:
    """The name of a class without the part that a Java framework makes up at each start."""
    return module if module.islower() else _PROXY.sub("", module)


def without_numbers(name: str) -> str:
    """The name of a function or class without the numbers that change between processes and builds."""
    if not _DIGIT.search(name):
        return name
    if "CGLIB" in name:
        name = _COUNTED_PROXY.sub("0", name)
    return _NUMBERED.sub(lambda found: "".join(found.groups("")), name)


def find_bundle_hash(file: str) -> str:
    """The hash that a bundler has put into the name of a script, or an empty text."""
    if "js" not in file:
        return ""
    script = _SCRIPT.match(file.partition("?")[0].partition("#")[0].rpartition("/")[2])
    found = script and _HASH.search(script[1])
    if not script or not found:
        return ""
    hash, is_built = found[0], any(folder in file for folder in _BUILT)
    if _HEX.match(hash):
        return hash
    if not found.start():  # the hash is the whole name
        return hash if is_built and len(hash) == 8 and not _CHOSEN.match(hash) else ""
    is_random = not hash[1:].islower() or _UNSPEAKABLE.search(hash)
    is_usual = is_built and len(hash) == 8 and (script[1] == f"index-{hash}" or is_random)
    return hash if is_usual or not _CHOSEN.match(hash) else ""


def is_jvm_library(module: str, file: str) -> bool:
    return bool(_JVM.match(module)) and ("." not in file or file.endswith(_JVM_FILES))


def raises_for_runtime(module: str, file: str, function: str) -> bool:
    """Whether the runtime of a compiled language raises every failure in this function."""
    if "." in file and not file.endswith(_COMPILED_FILES):
        return False
    if module and function.isalpha() and module not in ("runtime", "log") and module[:7] != "System.":
        return False  # a method of the program may be called `abort`
    return bool(_RAISES.match(function) or _RAISES_IN.match(f"{module}.{function}".lstrip(".")))
