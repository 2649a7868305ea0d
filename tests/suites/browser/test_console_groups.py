"""Everyday tasks with groups and shared bookmarks."""

import pytest
from playwright.sync_api import expect

GROUPS, BOOKMARKS = "/domains/localhost/groups", "/domains/localhost/bookmarks"


@pytest.mark.extended
def test_create_a_group_and_change_its_members(company, console):
    console.go("Groups")
    console.run("Create group", {"Name": "Sales", "Description": "Contracts and patents"})
    expect(console.error_of("Name")).to_have_text("The group exists already.")
    console.submit({"Name": "Legal"}, "Created")
    console.run("Add members", {"Users": ["Anna Müller", "Luis Díaz"]}, "Added 2")
    console.search("müller")
    console.run("Remove: Anna Müller", notice="Removed 1")
    assert company.ctl("group", "show", "localhost", "Legal").split() == ["luis.diaz@localhost"]
    console.go("Groups")
    console.search("patents")
    expect(console.row("Legal").locator("[data-label=Members]")).to_have_text("1")


def test_share_a_group_with_another(company, console):
    console.go("Groups", "Support")
    console.run("Edit group", {"Its members and other groups": True, "Other groups": ["Sales"]}, "Saved")
    request = "<iq type='get' id='roster'><query xmlns='jabber:iq:roster'/></iq>"
    company.connect("anna.braun@localhost").send(request, "<group>Support</group>")


@pytest.mark.extended
def test_edits_keep_a_groups_sharing_and_description(company, console):
    company.api(f"POST {GROUPS}", name="Patients", shared_with="nobody", description="Ward 1\nWard 2")
    console.go("Groups", "Patients", "Properties")
    console.submit({"Name 1": "floor", "Value 1": "3"}, "Saved")
    console.run("Edit group", {"Name in contact lists": "Clients"}, "Saved")
    group = company.api(f"GET {GROUPS}/Patients")
    assert (group["label"], group["shared_with"], group["description"]) == ("Clients", "nobody", "Ward 1\nWard 2")
    console.run("Edit group", {"Description": ""}, "Saved")
    assert company.api(f"GET {GROUPS}/Patients/properties")["properties"] == ["floor=3"]
    assert "now see each other" in company.ctl("group", "configure", "localhost", "Patients")
    console.run("Delete group", notice="Deleted")


def test_add_a_group_to_a_room_and_remove_it(company, console):
    route = "GET /rooms/dev@rooms.localhost/groups"
    console.go("Groups", "Engineering", "Rooms")
    console.run("Add to room", {"Room": ["Release planning"], "Admin": True}, "Saved")
    console.run("Edit: dev@rooms.localhost", notice="Nothing was changed")
    assert company.api(route)["items"] == [{"group": "Engineering", "affiliation": "admin"}]
    console.run("Remove: dev@rooms.localhost", notice="Saved")
    assert company.api(route)["items"] == []


def test_a_shared_bookmark_is_created_edited_and_deleted(company, console):
    console.go("Groups", "Bookmarks")
    console.run("Add room bookmark", {"Name": "Roses / tulips", "Room": ["Coffee"], "Groups": ["Sales"]}, "Created")
    company.ctl("bookmark", "update", "localhost", "Roses / tulips", "--autojoin", "--nickname", "username")
    console.click("Edit bookmark")
    console.form.get_by_role("button", name="Remove: Sales").click()
    console.submit(notice="Nobody gets it")
    [bookmark] = company.api(f"GET {BOOKMARKS}?search=roses")["items"]
    assert (bookmark["groups"], bookmark["autojoin"], bookmark["nickname"]) == ([], True, "username")
    console.run("Delete bookmark", notice="Deleted")


def test_give_a_group_a_link(company, console):
    console.go("Groups", "Support", "Bookmarks")
    console.run("Add link", {"Name": "Wiki", "Link": "wiki"})
    expect(console.error_of("Link")).to_contain_text("a whole link")
    console.submit({"Link": "https://wiki.example.com"}, "Created")
    assert company.api(f"GET {BOOKMARKS}/Wiki")["groups"] == ["Support"]
