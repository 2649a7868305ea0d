"""Every TOML example of Vesta's configuration has only known keys, with values of the right types."""

import re

import pytest
from markdown_pages import Page, assert_no_problems, configuration_keys, run_vesta

CARGO_MANIFEST = re.compile(r"^\[(package|dependencies|features|profile\..+)\]", re.MULTILINE)


def refused_examples(page):
    for example in page.blocks("toml"):
        if CARGO_MANIFEST.search(example):
            continue
        result = run_vesta("config", "check", "-", stdin=example)
        # After parsing, the check reads files and looks for missing keys, which a fragment cannot satisfy.
        # Only those errors start with a key.
        key = re.match(r"vesta: ([\w.]+): ", result.stderr)
        if result.returncode != 0 and not (key and key[1] in configuration_keys()):
            yield result.stderr.strip()


def test_examples_parse():
    assert_no_problems(refused_examples)


@pytest.mark.parametrize(
    "example",
    [
        "[storage",
        '[storage]\nurl_file = "/missing"\nnothing = 1',
        '[limits]\nstanza = "large"',
        '[modules.muc]\ncreation = "sometimes"',
        '[[hosts]]\ndomain = "example.com"\nmodules.muc.nothing = 1',
    ],
)
def test_wrong_example_is_found(example):
    assert len(list(refused_examples(Page("planted.md", f"```toml\n{example}\n```\n")))) == 1
