"""Runs a program beside a test."""

import contextlib
import subprocess

from harness import background, until

TIMEOUT_S = 60


class Program:
    def __init__(self, process, output_file):
        self.process = process
        self.output_file = output_file

    def output(self):
        """Standard output and standard error so far."""
        return self.output_file.read_text(errors="replace")

    def expect_output(self, text):
        until(lambda: text in self.output(), TIMEOUT_S)


@contextlib.contextmanager
def running(command, directory, **options):
    """Runs a program until the block ends. Then prints its output, which pytest shows if the test has failed."""
    output_file = directory / "output"
    words = [str(word) for word in command]
    with (
        output_file.open("w") as output,
        background(words, cwd=directory, stdin=subprocess.PIPE, stdout=output, stderr=output, **options) as process,
    ):
        program = Program(process, output_file)
        try:
            yield program
        finally:
            print(program.output())
