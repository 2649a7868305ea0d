"""Drives the console as an administrator does: by the names of its links, fields and buttons."""

import re

from axe_playwright_python.sync_playwright import Axe
from deployment import PASSWORD
from playwright.sync_api import expect


def serious_violations(page):
    violations = Axe().run(page, options={"resultTypes": ["violations"]}).response["violations"]
    return [(it["id"], it["nodes"][0]["html"]) for it in violations if it["impact"] in ("serious", "critical")]


def assert_accessible(page):
    assert serious_violations(page) == [], page.url


class Console:
    def __init__(self, server, page, account="admin@localhost"):
        self.server, self.page, self.problems = server, page, []
        self.main, self.dialog = page.locator("main"), page.locator("dialog")
        page.on("pageerror", lambda error: self.problems.append(error))
        page.on("console", lambda it: "Content Security Policy" in it.text and self.problems.append(it.text))
        form = {"account": account, "password": PASSWORD}
        assert page.request.post(f"{server.console}/login", form=form, max_redirects=0).status == 303

    def open(self, path):
        assert self.page.goto(self.server.console + path).ok, f"{path}: {self.main.inner_text()}"

    def go(self, section, *links):
        """Opens a section of the menu, and follows links from there."""
        if self.page.url == "about:blank":
            self.open("/search")
        self.follow(self.page.locator("#navigation").get_by_role("link", name=section, exact=True))
        for name in links:
            self.click(name)

    def follow(self, link):
        if link.get_attribute("href").startswith("/run/"):
            link.click()
            expect(self.dialog).to_be_visible()
        else:
            with self.page.expect_navigation():
                link.click()

    def click(self, name):
        """Follows a link of the page, which may be below "More"."""
        more = self.main.locator(".more").filter(has=self.page.get_by_text(name, exact=True))
        if more.count():
            more.first.locator("summary").click()
        self.follow(self.main.get_by_role("link", name=name, exact=True).first)

    def search(self, text):
        box = self.main.get_by_role("searchbox").first
        box.fill(text)
        with self.page.expect_navigation():
            box.press("Enter")

    def row(self, text):
        return self.main.get_by_role("row").filter(has_text=text)

    @property
    def form(self):
        return (self.dialog if self.dialog.is_visible() else self.main).locator("form.command").first

    def fill(self, fields):
        """A boolean sets a switch or an option, a list picks suggestions, and a text is typed or chosen."""
        for label, value in fields.items():
            field = self.form.get_by_label(label, exact=True)
            if isinstance(value, bool):
                start = re.compile("^" + re.escape(label).replace("/", r"\/"))
                (field if field.count() else self.form.get_by_label(start).first).set_checked(value)
            elif isinstance(value, list):
                for text in value:
                    field.fill(text)
                    self.form.locator("li[role=option]").filter(has_text=text).first.click()
            elif field.evaluate("it => it.tagName") == "SELECT":
                field.select_option(label=value)
            else:
                field.fill(value)

    def submit(self, fields=None, notice=None):
        """Submits the open form, and waits for its notice, result or error."""
        self.fill(fields or {})
        self.page.evaluate("document.querySelectorAll('.notice, .command [role=alert]').forEach(it => it.remove())")
        self.form.locator("[type=submit]").last.click()
        expect(self.page.locator(".notice, .command [role=alert], .result").first).to_contain_text(notice or "")
        self.page.wait_for_load_state()

    def run(self, link, fields=None, notice=None):
        self.click(link)
        self.submit(fields, notice)

    def error_of(self, label):
        field = self.form.locator(".field").filter(has=self.page.get_by_label(label, exact=True))
        return field.get_by_role("alert")
