"""Tests the console's LDAP page against OpenLDAP."""


from console import Console, assert_accessible
from deployment import PASSWORD, Server
from harness import until
from playwright.sync_api import expect
from slapd import BASE, Slapd


def settings(slapd):
    return f"""
        authentication.providers = ["ldap", "internal"]
        authentication.ldap = {{ preset = "openldap", urls = ["{slapd.url}"], starttls = false, base_dn = "{BASE}" }}
        """


def test_only_the_mass_removal_in_the_dialog_is_confirmed(new_page, tmp_path):
    names = ["ann", "ben", "cleo", "dan", "eve"]
    with Slapd().running(tmp_path / "slapd", names, PASSWORD) as slapd, Server(tmp_path, settings(slapd)) as server:
        server.add_user("admin@localhost")
        server.ctl("role", "grant", "admin@localhost", "administrator")
        console = Console(server, new_page())
        until(lambda: "users\t0" not in server.ctl("ldap", "status", "localhost"))
        clients = {name: server.connect(f"{name}@localhost") for name in names}
        slapd.delete_users("ann", "ben", "cleo")
        server.ctl("ldap", "sync", "localhost")

        console.open("/")
        console.click("Review removal")
        console.click("Confirm removal")
        expect(console.dialog).to_contain_text("cleo@localhost")
        assert_accessible(console.page)
        slapd.delete_users("dan")
        server.ctl("ldap", "sync", "localhost")
        console.submit(notice="has changed")
        clients["dan"].send("<iq type='get' id='alive'><ping xmlns='urn:xmpp:ping'/></iq>", "alive")

        console.open("/ldap")
        console.click("Confirm removal")
        expect(console.dialog).to_contain_text("dan@localhost")
        console.submit(notice="Disabled")
        clients["dan"].send("", "disabled")
        console.dialog.get_by_text("Done", exact=True).click()
        expect(console.main).not_to_contain_text("Confirm removal")
        assert console.problems == []
