"""Everyday tasks with users."""

import zipfile

import pytest
from console import Console
from deployment import PASSWORD
from playwright.sync_api import expect

MARKUP = "<img src=x onerror=alert(1)>"


def open_user(console, name, *links):
    console.go("Users")
    console.search(name)
    console.follow(console.row(name).get_by_role("link"))
    for link in links:
        console.click(link)


def choose_filter(console, name, choice):
    with console.page.expect_navigation():
        console.main.get_by_label(name, exact=True).select_option(label=choice)


def test_find_users_by_family_name_and_see_who_is_online(company, console):
    client = company.connect("greta.muller@localhost")
    console.go("Users")
    console.search("MÜLLER")
    expect(console.main).to_contain_text("20 in total")
    console.click("Full name")
    console.follow(console.main.get_by_role("link", name="Full name"))
    expect(console.row("Müller").first).to_contain_text("uwe.muller@example.com")
    choose_filter(console, "Presence", "Online")
    expect(console.row("Müller")).to_contain_text("Greta")
    client.socket.close()


def test_create_a_user_and_set_a_new_password(company, console):
    console.go("Users", "Create user")
    console.submit({"User name": "anna.adler", "Full name": MARKUP, "Password": "the first password"})
    expect(console.error_of("User name")).to_contain_text("is taken")
    console.submit({"User name": "zoe", "Password": "the first password"}, "Created zoe@localhost")
    expect(console.main.get_by_role("heading", level=1)).to_have_text(MARKUP)
    console.run("Set password", {"New password": PASSWORD}, "has a new password")
    company.connect("zoe@localhost")


def test_change_a_users_name_after_a_marriage(company, console):
    open_user(console, "Rita Vogel")
    console.run("Edit profile", {"Full name": "Rita Weiß"}, "Saved the profile")
    console.run("Rename", {"User name": "rita.weiss"}, "Renamed")
    expect(console.main.get_by_role("heading", level=1)).to_have_text("Rita Weiß")
    assert company.api("GET /users/rita.weiss@localhost")["email"] == "rita.vogel@example.com"


@pytest.mark.extended
def test_lock_several_users_then_unlock_one_and_delete_another(company, console):
    console.go("Users")
    console.search("Novak")
    for name in ["Ben", "Olga"]:
        console.row(name).get_by_role("checkbox").check()
    console.main.get_by_role("button", name="Lock", exact=True).click()
    expect(console.dialog).to_contain_text("olga.novak")
    console.submit(notice="Done for 2")
    choose_filter(console, "Status", "Locked")
    expect(console.row("Novak")).to_have_count(2)
    console.click("ben.novak")
    console.run("Unlock", notice="Unlocked")
    company.connect("ben.novak@localhost")
    open_user(console, "Olga Novak")
    console.run("Delete", notice="Deleted olga.novak@localhost")
    assert company.api("GET /users?domain=localhost&search=novak")["total"] == 19


@pytest.mark.extended
def test_add_selected_users_to_a_group_and_remove_one_again(company, console):
    console.go("Users")
    console.search("Nils Ito")
    console.main.get_by_label("Select all").check()
    console.main.get_by_role("button", name="Add to group").click()
    expect(console.dialog).to_contain_text("nils.ito")
    console.submit({"Group": ["Sales"]}, "Done")
    open_user(console, "Nils Ito", "Groups")
    console.run("Remove from group: Sales")
    assert company.api("GET /users/nils.ito@localhost/groups")["items"] == []


def test_add_edit_and_remove_a_contact(company, console):
    def roster():
        return [list(it.values()) for it in company.api("GET /users/uwe.braun@localhost/roster")["items"]]

    open_user(console, "Uwe Braun", "Contacts")
    console.run("Add contact", {"Contact": ["Tina Díaz"], "Contact groups": "Friends"}, "Saved")
    console.run("Edit: tina.diaz@localhost", {"Display name": "Tina"}, "Saved")
    assert roster() == [["tina.diaz@localhost", "Tina", "both", ["Friends"]]]
    console.run("Remove: tina.diaz@localhost", notice="Removed")
    assert roster() == []


@pytest.mark.extended
def test_trace_a_users_client_and_disconnect_it(company, console):
    client = company.connect("hugo.wolf@localhost")
    open_user(console, "Hugo Wolf", "Trace")
    console.run("Start trace", notice="Started")
    client.send("<iq type='get' id='traced'><ping xmlns='urn:xmpp:ping'/></iq>", "traced")
    expect(console.row("urn:xmpp:ping")).to_contain_text("From the client")
    console.click("Sessions")
    console.run("Close all sessions")
    client.send("", "</stream:stream>")


@pytest.mark.extended
def test_a_viewer_of_one_domain_sees_roles_and_groups_but_no_actions(company, new_page):
    company.api("PUT /roles/anna.braun@localhost", role="viewer", domain="localhost")
    console = Console(company, new_page(), "anna.braun@localhost")
    open_user(console, "Anna Braun")
    expect(console.main).to_contain_text("Viewer for localhost")
    expect(console.main).to_contain_text("Sales")
    for tab in console.main.get_by_label("Tabs").get_by_role("link").all_inner_texts():
        console.click(tab)
        expect(console.main.locator("[href^='/run/'], .error")).to_have_count(0)


@pytest.mark.extended
def test_import_export_and_erase_users(company, console):
    def upload(content):
        file = {"name": "users.csv", "mimeType": "text/csv", "buffer": content.encode("utf-16")}
        console.form.get_by_label("CSV file").set_input_files(file)
        console.submit()

    console.go("Users", "Import users")
    upload("user,JID,password\n")
    expect(console.error_of("CSV file")).to_contain_text("Line 1: The columns")
    upload(f"Password;User;Name;{MARKUP}\r\n{PASSWORD};romeo;Roméo\r\n;juliet;\r\n")
    expect(console.dialog.get_by_role("row", name="The password is empty")).to_contain_text("Line 3")
    expect(console.dialog.get_by_role("row", name="Unknown column")).to_contain_text(MARKUP)
    console.follow(console.dialog.get_by_role("link", name="Done"))
    company.connect("romeo@localhost")

    open_user(console, "Roméo", "Export data")
    with console.page.expect_download() as download:
        console.form.get_by_role("button", name="Download").click()
    assert "Roméo" in zipfile.ZipFile(download.value.path()).read("account.xml").decode()
    console.page.reload()
    console.run("Erase all personal data", notice="Erased romeo@localhost")
    assert company.api("GET /users?domain=localhost&search=romeo")["total"] == 0


def test_a_property_keeps_its_line_breaks(company, console):
    path, address = "/users/sven.vogel@localhost/properties", "address=1 Main St\nSpringfield"
    company.api(f"PUT {path}", properties=[address])
    console.open("/user?account=sven.vogel@localhost&tab=data")
    console.run("Edit properties")
    assert company.api(f"GET {path}")["properties"] == [address]
    console.run("Edit properties", {"Value 2": "7"}, "needs a name")
    console.submit({"Name 2": "desk"}, "Saved")
    assert company.api(f"GET {path}")["properties"] == [address, "desk=7"]


def test_an_email_address_as_user_name_is_explained(console):
    console.go("Users")
    console.run("Create user", {"User name": "jo@mail.example", "Password": "a long password"})
    expect(console.error_of("User name")).to_contain_text("not a domain of this server")


def test_a_mistyped_email_address_is_refused(console):
    open_user(console, "Uwe Park")
    console.click("Edit profile")
    console.submit({"Email": "uwe.example.com"})
    expect(console.error_of("Email")).to_contain_text("such as")


def test_a_user_manager_is_offered_no_action_on_an_administrator(company, new_page):
    company.add_user("helpdesk@localhost")
    company.ctl("role", "grant", "helpdesk@localhost", "user-manager")
    console = Console(company, new_page(), "helpdesk@localhost")
    for account, count in {"uwe.park@localhost": 1, "admin@localhost": 0}.items():
        console.open(f"/user?account={account}")
        expect(console.main.get_by_role("link", name="Set password")).to_have_count(count)
