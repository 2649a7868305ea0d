"""A code block after `<!-- source: PATH -->` equals that file. `VESTA_UPDATE=1` copies the files into the pages.

The path is relative to the page. `PATH:NAME` selects the lines between `ANCHOR: NAME` and `ANCHOR_END: NAME`.
"""

import os
import re
import textwrap

from markdown_pages import ROOT, Page, all_pages

SAMPLE = re.compile(
    r"(?P<start><!-- source: (?P<path>[^\s:]+)(?::(?P<anchor>\w+))? -->\n```[^\n]*\n).*?^```$",
    re.MULTILINE | re.DOTALL,
)


def source_text(page, path, anchor):
    text = ((ROOT / page.path).parent / path).read_text()
    if anchor:
        text = re.search(rf"ANCHOR: {anchor}\n(.*?)[^\n]*ANCHOR_END: {anchor}\n", text, re.DOTALL)[1]
    return textwrap.dedent(text)


def with_current_samples(page):
    return SAMPLE.sub(lambda it: f"{it['start']}{source_text(page, it['path'], it['anchor'])}```", page.text)


def test_samples_equal_their_sources():
    outdated = [page for page in all_pages() if with_current_samples(page) != page.text]
    if os.environ.get("VESTA_UPDATE"):
        for page in outdated:
            (ROOT / page.path).write_text(with_current_samples(page))
        return
    assert [page.path for page in outdated] == [], "run `VESTA_UPDATE=1 tests/manual/run -k samples`"


def test_no_page_needs_mdbook_for_its_code():
    assert [page.path for page in all_pages() if "{{#" in page.text] == []


def test_every_marker_has_a_block():
    for page in all_pages():
        assert len(re.findall(r"^<!-- source:", page.text, re.MULTILINE)) == len(SAMPLE.findall(page.text)), page.path


def test_changed_sample_is_found():
    page = Page("docs/start/planted.md", "<!-- source: hello.py -->\n```python\nprint()\n```\n")
    assert (ROOT / "docs/start/hello.py").read_text() in with_current_samples(page)
