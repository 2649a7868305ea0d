import shutil

import pytest
from company import Company
from console import Console
from deployment import SCREENSHOTS, Server
from harness import install
from playwright.sync_api import expect, sync_playwright

expect.set_options(timeout=30_000)


@pytest.fixture(scope="session")
def browser():
    install("Chromium")
    # The headless shell has the same engine, but does not build a browser window for each context.
    program = shutil.which("chromium-headless-shell") or shutil.which("chromium") or shutil.which("chromium-browser")
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=program)


@pytest.fixture
def new_page(browser):
    """Opens pages that share no cookies or storage."""
    contexts = []

    def open_page(**options):
        contexts.append(browser.new_context(**options))
        page = contexts[-1].new_page()
        page.on("console", lambda message: print(message.type, message.text[:300]))
        return page

    yield open_page
    for context in contexts:
        context.close()


@pytest.fixture
def server(tmp_path):
    with Server(tmp_path) as running:
        yield running


@pytest.fixture(scope="module")
def company(tmp_path_factory):
    """One server for all tests of a file."""
    with Company(tmp_path_factory.mktemp("company")) as running:
        yield running.populate()
        assert [line for line in running.log.read_text().splitlines() if "a translation is" in line] == []


@pytest.fixture
def console(company, new_page):
    console = Console(company, new_page(viewport={"width": 1366, "height": 768}))
    yield console
    assert console.problems == []


@pytest.fixture(scope="session")
def screenshots():
    return SCREENSHOTS
