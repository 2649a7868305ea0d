"""Every test that a page cites as evidence exists. The names come from the sources, so nothing is compiled."""

import functools
import re

from markdown_pages import ROOT, Page, read_page, tracked_files, tracked_paths

PAGES = ["SECURITY.md", "docs/developers/threats.md", "tests/README.md"]
TEST_ATTRIBUTE = r"#\[(?:\w+::)?test\b.*\]\s*(?:(?:#\[|//).*\s*)*"
RUST_TEST = re.compile(TEST_ATTRIBUTE + r"(?:async )?fn (\w+)")
# The storage contract's tests are functions that a macro runs on each database.
CONTRACT_TEST = re.compile(r"^    (\w+::\w+),$", re.MULTILINE)
FAULT_SOURCES = ["tests/src/ledger/nemesis.rs", "tests/src/ledger/partition.rs"]


def rust_tests(path):
    """The tests' names as `cargo test` matches them, with the crate's directory before them."""
    module = re.sub(r"(/mod)?\.rs$", "", path).replace("/", "::")
    text = (ROOT / path).read_text()
    inline_module = text.find("mod tests {")
    for match in RUST_TEST.finditer(text):
        yield f"{module}::tests::{match[1]}" if 0 <= inline_module < match.start() else f"{module}::{match[1]}"


@functools.cache
def known_tests():
    names = CONTRACT_TEST.findall((ROOT / "src/storage/tests/contract/main.rs").read_text())
    for path in tracked_files():
        if path.endswith(".rs"):
            names += rust_tests(path)
        elif path.endswith(".py"):
            names += re.findall(r"^(?:async )?def (test_\w+)", (ROOT / path).read_text(), re.MULTILINE)
    return "\n".join(names)


@functools.cache
def ledger_faults():
    sources = "".join((ROOT / path).read_text() for path in FAULT_SOURCES)
    return set(re.findall(r"^    ([A-Z]\w+)[,(]", sources, re.MULTILINE))


def exists(name):
    if name.endswith(".xmpp"):
        return f"tests/data/transcripts/{name}" in tracked_paths()
    if "/" in name:
        return name in tracked_paths()
    if name[0].isupper():
        return name in ledger_faults()
    return name in known_tests()


def cited_tests(page):
    """The names in each table's last column, if that is headed "tests". Commands and variables are not names."""
    for rows in re.findall(r"^\|.*\| tests \|\n((?:\|.*\n)+)", page.text, re.MULTILINE):
        for row in rows.splitlines():
            names = re.findall(r"`([^`]+)`", row.split("|")[-2])
            yield from (name for name in names if " " not in name and not name.startswith("VESTA_"))


def test_cited_tests_exist():
    for page in map(read_page, PAGES):
        names = list(cited_tests(page))
        assert names, f"{page.path} has no table with a column of tests"
        assert [name for name in names if not exists(name)] == [], f"{page.path} cites tests that do not exist"


def test_missing_tests_are_found():
    missing = ["t0_nothing", "nothing.xmpp", "tests/nothing.py", "KillNothing", "assert_up_to_date"]
    names = ["t14_", "xep0198_bad_input.xmpp", "tests/run", "KillLeader", "test_paths_exist", *missing]
    page = Page("planted.md", f"| claim | tests |\n|---|---|\n| `other` | `{'`, `'.join(names)}` |\n")
    assert [name for name in cited_tests(page) if not exists(name)] == missing
