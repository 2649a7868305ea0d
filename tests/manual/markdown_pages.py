"""Reads the repository's Markdown files and asks the binary, for the tests that check every page."""

import functools
import os
import re
import subprocess
import textwrap
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from vesta_process import BINARY

ROOT = Path(__file__).resolve().parents[2]
FENCED_BLOCK = re.compile(r"^ *```(\S*)\n(.*?)^ *```$", re.MULTILINE | re.DOTALL)
CODE_SPAN = re.compile(r"(?<!`)(`+)(?!`)(.+?)(?<!`)\1(?!`)", re.DOTALL)


@dataclass(frozen=True)
class Page:
    path: str
    text: str

    @functools.cached_property
    def prose(self) -> str:
        """The text without fenced blocks and comments."""
        return re.sub(r"<!--.*?-->", "", FENCED_BLOCK.sub("", self.text), flags=re.DOTALL)

    def blocks(self, *languages: str) -> Iterator[str]:
        return (textwrap.dedent(code) for language, code in FENCED_BLOCK.findall(self.text) if language in languages)

    def spans(self) -> Iterator[str]:
        """The text in backticks, without line breaks."""
        return (" ".join(code.split()) for _, code in CODE_SPAN.findall(self.prose))


@functools.cache
def tracked_files() -> frozenset[str]:
    listed = subprocess.run(["git", "ls-files", "-z"], cwd=ROOT, capture_output=True, text=True, check=True).stdout
    # Git lists a deleted file until the deletion is staged.
    return frozenset(path for path in listed.split("\0") if path and os.path.lexists(ROOT / path))


@functools.cache
def tracked_paths() -> frozenset[str]:
    """The tracked files and their directories."""
    return tracked_files() | {str(directory) for path in tracked_files() for directory in Path(path).parents}


@functools.cache
def read_page(path: str) -> Page:
    return Page(path, (ROOT / path).read_text())


def all_pages() -> list[Page]:
    return [read_page(path) for path in sorted(tracked_files()) if path.endswith(".md")]


def assert_no_problems(check: Callable[[Page], Iterable[str]], skip: tuple[str, ...] = ()) -> None:
    problems = [f"{page.path}: {problem}" for page in all_pages() if page.path not in skip for problem in check(page)]
    assert not problems, "\n" + "\n".join(problems)


def run_vesta(*arguments: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
    """Runs the binary without the caller's `VESTA_…` and `OTEL_…` variables."""
    command = [BINARY, *arguments]
    return subprocess.run(command, input=stdin, env={}, capture_output=True, text=True, timeout=60, check=False)


@functools.cache
def configuration_keys() -> dict[str, str]:
    """The type of each table and key, including former names."""
    result = run_vesta("config", "print-keys")
    result.check_returncode()
    return dict(line.split(": ") for line in result.stdout.splitlines())
