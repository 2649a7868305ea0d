"""The limits of the pages for users. `tests/tests/e2e/web/account.rs` has further ones."""

import time

import pytest
import requests
from account import PHONE, Session, check_page, post, status_of
from deployment import PASSWORD, Server
from mail import mail_server
from playwright.sync_api import expect

SETTINGS = """
    limits = { exempt = [], registrations_per_hour = 2, limit_loopback_registrations = true }
    modules.invitations.accounts = "administrators"
    account_pages.reset_link_lifetime = "1 s"
"""


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    directory = tmp_path_factory.mktemp("site")
    with mail_server(directory) as smtp, Server(directory, SETTINGS + smtp) as server:
        server.add_user("ann@localhost")
        yield server


def test_an_address_can_ask_for_ten_emails(site):
    statuses = [post(f"{site.web}/account/forgot", {"account": f"user{it}"}).status_code for it in range(11)]
    assert statuses == [303] * 10 + [429]


def test_a_throttled_registration_keeps_its_invitation(site):
    for name, status in [("ann", 400), ("ben@other.example", 400), ("Ben@LocalHost", 303), ("cleo", 303), ("dan", 429)]:
        link = site.ctl("invite", "create", "--web", "localhost").strip()
        assert post(link, {"user_name": name, "new_password": PASSWORD, "repeated": PASSWORD}).status_code == status
        assert status_of(link) == (404 if status == 303 else 200)


def test_the_twenty_first_session_ends_the_oldest(site):
    sessions = [Session(site, "ann") for _ in range(21)]
    assert [it.submit("profile").status_code for it in sessions[:2]] == [401, 303]


def test_a_profile_field_is_one_line_of_256_characters(site):
    session = Session(site, "ann")
    assert [session.submit("profile", name=it).status_code for it in ["ü" * 256, "ü" * 257, "a\nb"]] == [303, 400, 400]


def test_an_expired_reset_link_leads_to_a_new_one(site):
    link = site.ctl("user", "reset-link", "ann@localhost").strip()
    time.sleep(1.1)
    response = requests.get(link, timeout=60)
    assert response.status_code == 404 and 'href="forgot' in response.text


def test_a_managers_refusal_is_in_the_visitors_language(site, new_page):
    page = new_page(locale="de", **PHONE)
    assert page.goto(f"{site.web}/account/?{'a' * 17_000}").status == 431
    expect(page.get_by_role("alert")).to_contain_text("zu lang")
    check_page(page, "refusal")
