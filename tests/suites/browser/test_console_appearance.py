"""Checks every page and dialog with axe-core, and saves its screenshots."""

import pytest
from console import serious_violations
from crawl import ROOM, add_objects, crawl, kind_of
from playwright.sync_api import expect

OPEN_DIALOG = """(href) => {
  document.querySelector("dialog").close();
  document.body.appendChild(Object.assign(document.createElement("a"), { href, hidden: true })).click();
}"""
OVERFLOWS = "[...document.querySelectorAll('html, dialog')].some((it) => it.scrollWidth > it.clientWidth)"


@pytest.fixture(scope="module")
def links(company):
    client = add_objects(company)
    yield list(crawl(company, first_pages=[f"/archive?show0=1&reason=test&room={ROOM}"]))
    client.socket.close()


@pytest.mark.parametrize("scheme", ["light", "dark"])
@pytest.mark.parametrize("width", [1366, 390])
@pytest.mark.console
def test_every_page_and_dialog(links, console, screenshots, width, scheme):
    page, problems = console.page, []
    page.set_viewport_size({"width": width, "height": 850})
    page.emulate_media(color_scheme=scheme)
    for link in sorted(links):
        if link.startswith("/run/"):
            if not console.dialog.is_visible():
                console.open("/search")
            page.evaluate(OPEN_DIALOG, link)
            expect(console.dialog).to_be_visible()
        else:
            console.open(link)
        problems += [(link, it) for it in serious_violations(page) + ["overflow"] * page.evaluate(OVERFLOWS)]
        page.screenshot(path=screenshots / f"{width}-{scheme}" / f"{kind_of(link)}.png", full_page=True)
    assert problems == []
