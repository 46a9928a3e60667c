"""Model-written imitations of failed Docker builds, and of headings whose reason follows."""


def buildkit(command, output, step=7, time="0.412", last="ERROR: failed to solve: {}"):
    process = f'process "/bin/sh -c {command}" did not complete successfully: exit code: 1'
    timed = [f"{time} {line}" for line in output.splitlines()]
    lines = [
        "#3 [assets 2/2] RUN ./assets.sh",
        f"#{step} [app {step}/20] RUN {command}",
        *(f"#{step} {line}" for line in timed),
        "#3 0.200 cat: cache: No such file or directory",
        f"#{step} ERROR: {process}",
        *("------", f" > [app {step}/20] RUN {command}:", *timed[-10:], "------"),
        *(f"Dockerfile:{step}", "-" * 20, f"   {step} | >>> RUN {command}", "-" * 20),
    ]
    return "\n".join([*lines, last.format(process)])


def action(*arguments):
    error = "ERROR: failed to build: failed to solve: {0}"
    return buildkit(
        *arguments, last=f"{error}\nBuild summary supported!\n##[error]buildx failed with: {error}"
    )


def compose(*arguments):
    return buildkit(*arguments, last="target web: failed to solve: {}")


def quiet(*arguments):
    return "\n".join(line for line in buildkit(*arguments).split("\n") if not line.startswith("#"))


def classic(command, output, step=7, _time=""):
    return (
        "Step 2/20 : RUN ./assets.sh\ncat: cache: No such file or directory\n ---> 5d0da3dc9764\n"
        f"Step {step}/20 : RUN {command}\n ---> Running in 4e1c0a7b93f{step}\n{output}\n"
        f"The command '/bin/sh -c {command}' returned a non-zero code: 1"
    )


def old_compose(*arguments):
    return f"{classic(*arguments)}\nService 'web' failed to build : Build failed"


def podman(command, output, step=7, _time=""):
    return (
        f"STEP {step}/20: RUN {command}\n{output}\n"
        f'Error: building at STEP "RUN {command}": while running runtime: exit status 1'
    )


BUILDERS = (buildkit, action, compose, quiet, classic, old_compose, podman)
# The command, its output, and words of the key line.
BUILDS = (
    ("./setup.sh", "Reading package lists...\nE: Unable to locate package libvips", "libvips"),
    ("./setup.sh", "/bin/sh: 1: cmake: not found", "cmake"),
    ("./setup.sh", "fetching prices\ntraining service answered 503", "503"),
    ("./setup.sh", "the licence has expired", "licence"),
    (
        "./setup.sh",
        'npm error Missing script: "bundle"\nnpm error\nnpm error To see a list of scripts, run:',
        "bundle",
    ),
    ("./setup.sh", "error: linker `cc` not found\nmake: *** [Makefile:3: all] Error 1", "linker"),
    ("./setup.sh", "src/a.ts(3,5): error TS2532: Object is possibly 'undefined'.", "TS2532"),
    ("./setup.sh", 'error during build:\nCould not resolve "./Basket" from "src/App.tsx"', "./Basket"),
    (
        "./setup.sh",
        "Traceback (most recent call last):\n  File \"a.py\", line 1, in <module>\nKeyError: 'HOME'",
        "HOME",
    ),
    (
        "apk add vips",
        "ERROR: unable to select packages:\n  vips (no such package):\n    required by: world[vips]",
        "vips",
    ),
    ("./setup.sh", "Downloading prices 37%", "./setup.sh"),
    ("./check.sh", "", "./check.sh"),
    ("test -f dist/a.js", "", "test -f"),
)
# An output, and words of the key line.
HEADINGS = (
    (
        '✗ Build failed in 212ms\nerror during build:\nCould not resolve "./Cart" from "src/App.tsx"',
        "./Cart",
    ),
    (
        'error during build:\n[vite:esbuild] Transform failed with 1 error:\n/src/a.ts:1:9: ERROR: Unexpected ";"',
        "Unexpected",
    ),
    (
        'error during build:\nsrc/a.js (1:9): "net" is not exported by "src/b.js"\n    at error (rollup.js:3:1)',
        "not exported",
    ),
    (
        "Command failed: git push\n  stderr:\n"
        "    \"fatal: unable to access 'https://git.example/a/': The requested URL returned error: 403\",",
        "403",
    ),
    (
        "Error: Command failed: git tag v1\nfatal: tag 'v1' already exists\n\n    at run (node:child_process:9:1)",
        "already exists",
    ),
    (
        "Error: Command failed: ./sign\nthe certificate has expired\n\n    at run (node:child_process:9:1)",
        "expired",
    ),
    ("##[error]Command failed with exit code 1: git push\nremote: Repository not found.", "Repository"),
    (
        "ExecaError: Command failed with exit code 1: git commit\n\nAuthor identity unknown\n    at run (a.js:9:1)",
        "identity",
    ),
    ("ERROR in ./src/a.js 3:0-20\nModule not found: Error: Can't resolve 'dayjs' in '/src'", "dayjs"),
    (
        "ERROR in ./a.scss\nModule build failed (from ./node_modules/sass-loader/dist/cjs.js):\nUndefined variable.",
        "Undefined",
    ),
    (
        "CMake Error at CMakeLists.txt:5 (message):\n"
        "  Could NOT find ZLIB\n\n-- Configuring incomplete, errors occurred!",
        "ZLIB",
    ),
    (
        "Failed to compile.\n\n./src/a.js\nAttempted import error: 'net' is not exported from './b'.",
        "Attempted",
    ),
    ("Error: Build failed with 1 error:\nthe entry point cannot be marked as external", "entry point"),
    ("##[error]Deployment failed:\nthe quota of 10 sites is used up", "quota"),
    ("Error: The following errors occurred:\n  - the field name is required", "required"),
    ("error: failed to publish\n\nCaused by:\n  the token has no scope for crates", "scope"),
    ("> Build error occurred\nError: Missing key for the shop", "Missing key"),
    # No reason follows, or the line has its own.
    (
        "Error: Command failed: ./sign\n    at run (node:child_process:9:1)\nthe folder is not empty",
        "./sign",
    ),
    ("error: these files have no licence header:\n  src/a.py", "licence header"),
)
