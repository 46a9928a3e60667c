"""The helper that runs a command in the test's process collects only the output of that command."""

import sys
from concurrent.futures import ThreadPoolExecutor

from tests.integration.command_line import CommandLine


def write_to_both_streams(text):
    print(text)
    print(text, file=sys.stderr)


def test_output_has_the_lines_of_the_commands_own_threads_and_of_no_earlier_thread(tmp_path, capsys):
    def verb(_cli):
        write_to_both_streams("command")
        earlier.submit(write_to_both_streams, "during").result()
        with ThreadPoolExecutor(1) as own:
            own.submit(write_to_both_streams, "own thread").result()
        return 0

    with ThreadPoolExecutor(1) as earlier:
        earlier.submit(write_to_both_streams, "before").result()
        ran = CommandLine(tmp_path).do(verb)
    assert ran == (0, "command\nown thread\n", "command\nown thread\n")
    assert capsys.readouterr() == ("before\nduring\n", "before\nduring\n")
