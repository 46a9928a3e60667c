"""Memory and CPU time of `aggregator ci analyze` for a long log whose failure is at its beginning."""

import json
import resource
import subprocess
import sys

TIME = b"2026-01-02T03:04:05.1234567Z "
FAILURE = TIME + b"FAILED tests/test_cart.py::test_total - assert 24 == 25\n"
PASSED = TIME + b"tests/test_orders.py::test_order_is_stored[%06d] \x1b[32mPASSED\x1b[0m   [ 42%%]\n"


def main() -> None:
    block = b"".join(PASSED % number for number in range(10_000))[:1_000_000]
    command = [sys.executable, "-m", "node.cli", "ci", "analyze", "--json", "-"]
    spent = 0.0
    for megabytes in (2, 200):
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
            process.stdin.writelines([FAILURE, *[block] * megabytes])
            assert json.loads(process.communicate()[0])["key_lines"][0]["number"] == 1
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        print(
            f"{megabytes:3} MB: {usage.ru_maxrss / 1024:.0f} MiB, {usage.ru_utime - spent:.1f} s of CPU"
        )
        spent = usage.ru_utime


if __name__ == "__main__":
    main()
