"""Drives the pages for users."""

import re

import requests
from console import assert_accessible
from deployment import PASSWORD, SCREENSHOTS
from playwright.sync_api import expect

NEW_PASSWORD = "ünïcode & <more>"
PHONE = {"viewport": {"width": 390, "height": 800}, "color_scheme": "dark"}


def submit(scope, button, fields=None):
    for label, value in (fields or {}).items():
        scope.get_by_label(label, exact=True).fill(value)
    with getattr(scope, "page", scope).expect_navigation():
        scope.get_by_role("button", name=button, exact=True).click()


def log_in(page, server, name, password=PASSWORD):
    page.goto(f"{server.web}/account")
    submit(page, "Log in", {"User name": name, "Password": password})
    expect(page.get_by_role("button", name="Log out")).to_be_visible()
    return page


def open_tab(page, name):
    with page.expect_navigation():
        page.get_by_role("navigation").get_by_role("link", name=name).click()


def expect_error(scope, label, text):
    expect(scope.get_by_label(label, exact=True)).to_have_accessible_description(re.compile(text))


def check_page(page, name):
    page.screenshot(path=SCREENSHOTS / f"account-{name}.png", full_page=True)
    assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
    assert_accessible(page)


def post(url, form, **options):
    return requests.post(url, form, allow_redirects=False, timeout=60, **options)


def status_of(url, **options):
    return requests.get(url, timeout=60, **options).status_code


class Session:
    """A user who is logged in without a browser."""

    def __init__(self, server, name):
        self.url = f"{server.web}/account/"
        self.cookies = post(f"{self.url}login", {"account": name, "password": PASSWORD}).cookies.get_dict()
        page = requests.get(self.url, cookies=self.cookies, timeout=60).text
        self.form = {"_csrf": re.search('"_csrf" value="(.*?)"', page)[1], "password": PASSWORD}

    def submit(self, action, files=None, **fields):
        return post(self.url, self.form | {"_action": action} | fields, cookies=self.cookies, files=files)
