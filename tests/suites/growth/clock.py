"""Lets days pass for Vesta and PostgreSQL."""

import os
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

from programs import ENVIRONMENT, ROOT, run

DAY_SECONDS = 86_400


class Clock:
    """The time of day. Timers are not affected, so a day's jobs must be started."""

    def __init__(self, file):
        self.file = file
        self.offset = 0

    def advance(self, seconds=DAY_SECONDS):
        self.offset += round(seconds)
        self.file.write_text(str(self.offset))


@contextmanager
def adjustable_clock(stack):
    """Yields the clock of the servers that are created meanwhile. It works until `stack` closes."""
    directory = stack.enter_context(TemporaryDirectory())
    # PostgreSQL may run as another user.
    os.chmod(directory, 0o755)
    library = f"{directory}/wrong_clock.so"
    run("cc", "-shared", "-fPIC", "-o", library, ROOT / "tests/support/preload/wrong_clock.c")
    clock = Clock(Path(directory, "offset"))
    with patch.dict(ENVIRONMENT, LD_PRELOAD=library, WRONG_CLOCK=str(clock.file)):
        yield clock
