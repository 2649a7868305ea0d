"""The address to which reset links go. The mail server uses implicit TLS."""

import io
import zipfile

import pytest
from account import PHONE, Session, check_page, expect_error, log_in, post, status_of, submit
from deployment import PASSWORD, Server
from mail import emails, link_in, mail_server
from playwright.sync_api import expect


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    directory = tmp_path_factory.mktemp("site")
    with mail_server(directory, "tls") as smtp, Server(directory, f"limits.exempt = ['127.0.0.1/32']{smtp}") as server:
        yield server
        assert "a translation is" not in server.log.read_text()


def add_user(site, name, mailbox=None):
    site.ctl("user", "add", f"{name}@localhost", "--email", f"{mailbox or name}@example.com", text=PASSWORD)


def forgot(site, text):
    assert post(f"{site.web}/account/forgot", {"account": text}).status_code == 303


def recovery_email(site, name):
    return site.ctl("user", "recovery-email", f"{name}@localhost")


@pytest.mark.extended
def test_a_user_confirms_a_private_address(site, new_page):
    site.add_user("ann@localhost")
    page, phone = log_in(new_page(), site, "ann"), new_page(**PHONE)
    check_page(page, "recovery-missing")
    page.get_by_role("link", name="Add a recovery email").click()
    form = page.get_by_role("form", name="Recovery email")
    fields = {"Email address": "private@example.com", "Current password": PASSWORD}
    for label, text, error in [
        ("Current password", "a mistake", "wrong"),
        ("Email address", "private", "such as"),
        ("Email address", "unknown@example.com", "could not"),
    ]:
        submit(form, "Save address", fields | {label: text})
        expect_error(form, label, error)
    check_page(page, "recovery")
    submit(form, "Save address", fields)
    phone.goto(link := link_in(emails(site, "private")[0]))
    submit(phone, "Confirm address", {"Password": "a stranger's guess"})
    check_page(phone, "confirmation")
    assert "private@" not in recovery_email(site, "ann")
    submit(phone, "Confirm address", {"Password": PASSWORD})
    expect(phone.get_by_label("Email address")).to_have_value("private@example.com")
    assert status_of(link) == 404
    assert "private@" not in site.ctl("user", "vcard", "ann@localhost") + site.ctl("audit", "list")

    site.ctl("user", "update", "ann@localhost", "--email", "work@example.com")
    forgot(site, "ann")
    assert status_of(link := link_in(emails(site, "private", 2)[1])) == 200
    page.reload()
    submit(form, "Save address", fields | {"Email address": ""})
    assert status_of(link) == 404


def test_a_client_cannot_redirect_reset_links(site):
    add_user(site, "ben")
    card = "<vCard xmlns='vcard-temp'><EMAIL><USERID>other@example.com</USERID></EMAIL></vCard>"
    site.connect("ben@localhost").send(f"<iq type='set' id='card'>{card}</iq>", "result")
    site.ctl("user", "update", "ben@localhost", "--name", "Ben")
    forgot(site, "ben")
    assert emails(site, "ben") and not emails(site, "other", 0)


def test_an_email_address_finds_five_accounts_at_most(site):
    for number in range(6):
        add_user(site, f"twin{number}", "Family")
    forgot(site, "nobody@example.com")
    forgot(site, " family@Example.COM ")
    emails(site, "Family", 5)
    forgot(site, "twin5")
    assert ["twin5@" in it.get_content() for it in emails(site, "Family", 6)] == [False] * 5 + [True]


def test_only_the_last_of_five_confirmation_links_works(site):
    add_user(site, "carla")
    session = Session(site, "carla")
    statuses = [session.submit("recovery", recovery_email="new@example.com").status_code for _ in range(6)]
    assert statuses == [303] * 5 + [429]
    links = [link_in(it) for it in emails(site, "new", 5)]
    assert [status_of(it) for it in links] == [404] * 4 + [200]
    assert status_of(links[-1].replace("confirm-email", "reset")) == 404
    site.ctl("user", "passwd", "carla@localhost", text=PASSWORD)
    assert status_of(links[-1]) == 404


def test_the_address_is_imported_renamed_exported_and_erased(site, tmp_path):
    (tmp_path / "users.csv").write_text(f"username,password,email\ndan,{PASSWORD},first@example.com\n")
    site.ctl("user", "import", "localhost", tmp_path / "users.csv")
    site.ctl("user", "rename", "dan@localhost", "daniel")
    with zipfile.ZipFile(io.BytesIO(Session(site, "daniel").submit("export").content)) as archive:
        assert b"first@example.com" in archive.read("elsewhere.xml")
    site.ctl("user", "set-recovery-email", "daniel@localhost", "--email", "second@example.com")
    site.ctl("user", "erase", "daniel@localhost")
    assert "second@" not in site.ctl("audit", "list")


def test_an_internationalized_domain_needs_no_smtputf8(site):
    site.ctl("mail", "test", "eve@müller.example")
    assert emails(site, "eve", domain="xn--mller-kva.example")


def test_the_previous_address_is_told_of_a_change(site):
    add_user(site, "fay")
    Session(site, "fay").submit("recovery", recovery_email="moved@example.com")
    assert post(link_in(emails(site, "moved")[0]), {"password": PASSWORD}).status_code == 303
    assert "no longer" in emails(site, "fay")[0].get_content()
    Session(site, "fay").submit("recovery", recovery_email="")
    assert "no longer" in emails(site, "moved", 2)[1].get_content()


def test_accounts_share_the_limit_of_one_recipient(site):
    statuses = []
    for name, address in [("gus", "target@example.com"), ("hal", "Target@example.com"), ("ida", "target+1@example.com")]:
        add_user(site, name)
        session = Session(site, name)
        statuses += [session.submit("recovery", recovery_email=address).status_code for _ in range(4)]
    assert statuses == [303] * 10 + [429] * 2
