"""The properties that hold for every page and every form of the console."""

import csv
import re
from pathlib import Path
from urllib.parse import quote

import pytest
from console import assert_accessible
from crawl import MARKUP, ROOM, USER, add_objects, crawl, kind_of

FORMS = {path.stem for path in Path("src").glob("**/web/templates/forms/*.html")}
ARCHIVE = f"/archive?show0=1&reason=test&room={ROOM}"
STATE = [
    *(f"/users/{USER}/{part}" for part in ["profile", "roster", "properties", "groups"]),
    *(f"/rooms/{ROOM}{part}" for part in ["", "/affiliations", "/groups"]),
    *(f"/domains/localhost/{part}" for part in ["groups", "groups/Engineering", "bookmarks", "nodes/news", "ldap"]),
    *["/domains/localhost/oidc", "/roles", "/rules", "/plugins", "/webhooks"],
    "/settings?limit=1000",
]
# The forms with a PUT or PATCH that add something or perform an action, and so have no current values.
ACTIONS = {
    *["certificate.upload", "logo.upload", "totp.enable", "group.delegate-name", "pubsub.affiliation-node", "role.grant"],
    *["room.affiliation-member-room-task", "room.affiliation-room-task", "room.group-affiliation-group"],
    *["room.group-affiliation-group-room-task", "room.group-affiliation-room"],
    *["certificate.upload-parent", "domain.isolate-name", "domain.suspend-name"],
    *["stanzas.trace-account", "stanzas.trace-account-duration"],
    *["user.lock-account", "user.passwd-account", "user.set-contact-account"],
}


@pytest.fixture(scope="module")
def pages(company):
    client = add_objects(company)
    yield crawl(company, first_pages=[ARCHIVE])
    client.socket.close()


def failures(responses):
    alerts = {link: re.findall('role="alert">([^<]*)', it.text) for link, it in responses.items()}
    return [(link, it.status_code, alerts[link]) for link, it in responses.items() if not it.ok or alerts[link]]


def commands(html):
    return re.findall(r'action="(?:/|&#x2f;)run(?:/|&#x2f;)([\w.-]+)', html)


def test_every_link_works_and_no_form_is_generated(pages):
    assert failures(pages) == []
    assert len(pages) > 120
    linked = {name for it in pages.values() for name in commands(it.text)}
    assert [name for name in linked if name not in FORMS] == []


@pytest.mark.parametrize(
    ("user", "role", "language"),
    [("uwe.horn", "viewer", "es"), ("uwe.ito", "administrator --domain localhost", "de")],
)
def test_lesser_roles_get_only_links_that_work_in_their_language(company, pages, user, role, language):
    company.ctl("role", "grant", f"{user}@localhost", *role.split())
    responses = crawl(company, f"{user}@localhost", language)
    assert failures(responses) == []
    assert 20 < len(responses) < len(pages)
    assert all({"de": "maschinell übersetzt", "es": "traducido"}[language] in it.text for it in responses.values())


def test_users_text_stays_text_in_pages_and_spreadsheets(pages, console):
    assert [link for link, it in pages.items() if "<img src=x" in it.text] == []
    # Only the XML of traced stanzas has escapes of its own.
    assert [kind_of(link) for link, it in pages.items() if "&amp;lt;img" in it.text] in ([], ["user-trace"])
    assert sum("&lt;img src=x" in it.text for it in pages.values()) > 20
    export = console.page.request.get(f"{console.server.console}/export/archive.search?reason=test&room={quote(ROOM)}")
    formula, markup = (row["body"] for row in csv.DictReader(export.body().decode("utf-8-sig").splitlines()))
    assert formula == "'=1+1 Grüße" and MARKUP in markup


def test_every_form_that_overwrites_has_loaded_the_current_values(company, pages):
    routes = company.api("GET /openapi.json")["paths"].values()
    overwriting = {it["operationId"] for route in routes for method, it in route.items() if method in ("put", "patch")}
    blank = [link for link, it in pages.items() if link.startswith("/run/") and 'name="_edit"' not in it.text]
    assert {kind_of(link) for link in blank if overwriting & set(commands(pages[link].text))} <= ACTIONS


# Submits a page's forms as they are. The second time it hides that nothing has changed, so that the command runs.
SAVE_UNCHANGED = """async (isForced) => {
  const statuses = [];
  for (const form of document.querySelectorAll("form:has([name=_edit]):has([type=submit])")) {
    const body = new URLSearchParams([...new FormData(form), ["_script", "1"]]);
    if (isForced) body.delete("_edit");
    statuses.push(form.checkValidity() && (await fetch(form.getAttribute("action"), { method: "POST", body })).status);
  }
  return statuses;
}"""


@pytest.mark.extended
def test_saving_any_form_unchanged_changes_nothing(company, pages, console):
    def state():
        settings = company.api("GET /settings?limit=1000&domain=localhost")["items"]
        return {path: company.api(f"GET {path}") for path in STATE} | {it["key"]: it["value"] for it in settings}

    def last_audit_entry():
        return company.api("GET /audit?limit=1")["items"][0]

    before, links = state(), [link for link, it in pages.items() if 'name="_edit"' in it.text]
    assert len(links) > 25
    for link in links:
        console.open(link)
        entry = last_audit_entry()
        assert set(console.page.evaluate(SAVE_UNCHANGED, False)) <= {204} and last_audit_entry() == entry, link
        console.page.evaluate(SAVE_UNCHANGED, True)
    assert state() == before


@pytest.mark.extended
def test_the_menu_fits_a_laptop_and_its_pages_are_accessible(pages, console):
    console.page.set_viewport_size({"width": 1366, "height": 625})
    console.open("/")
    assert console.page.locator("#navigation").evaluate("it => it.scrollHeight <= it.clientHeight")
    for section in console.page.locator("#navigation > a:not([target])").all_inner_texts():
        console.go(section)
        assert_accessible(console.page)
    console.page.set_viewport_size({"width": 390, "height": 800})
    console.page.get_by_role("button", name="Menu").click()
    console.go("Users")
