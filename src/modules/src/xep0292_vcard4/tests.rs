//! Tests that vCard4 and vcard-temp show one profile, and that neither reveals what the other hides.

use vesta_engine::testing::{Actor, World};

use super::{NAMESPACE, NODE};
use crate::transcript::{assert_iq_response, online_users, world};
use crate::xep0163_pep::tests::{items_request, publish_xml};

const JULIET: &str = "juliet@example.com";
const GET_VCARD_TEMP: &str = "<vCard xmlns='vcard-temp'/>";

/// Juliet, her contact, and a stranger.
fn users(world: &World) -> [Actor<'_>; 3] {
    world.befriend(JULIET, "romeo@example.com");
    let users = online_users(world, ["juliet", "romeo", "tybalt"]);
    world.forget_received();
    users
}

fn save_vcard_temp(owner: &Actor<'_>, fields: &str) {
    assert_iq_response(owner, "set", "", &format!("<vCard xmlns='vcard-temp'>{fields}</vCard>"), "'result'");
}

fn publish(owner: &Actor<'_>, properties: &str, options: &str) {
    let card = format!("<vcard xmlns='{NAMESPACE}'>{properties}</vcard>");
    assert_iq_response(owner, "set", "", &publish_xml(NODE, "current", &card, options), "'result'");
}

#[track_caller]
fn assert_vcard_temp(reader: &Actor<'_>, pattern: &str) {
    assert_iq_response(reader, "get", JULIET, GET_VCARD_TEMP, pattern);
}

/// Reads the vCard4 from its node, and with the IQ of the XEP's earlier versions.
#[track_caller]
fn assert_vcard4(reader: &Actor<'_>, pattern: &str) {
    assert_iq_response(reader, "get", JULIET, &items_request(NODE), pattern);
    assert_iq_response(reader, "get", JULIET, &format!("<vcard xmlns='{NAMESPACE}'/>"), pattern);
}

#[test]
fn vcard_temp_is_read_as_a_vcard4() {
    let world = world("");
    let users = users(&world);
    save_vcard_temp(
        &users[0],
        "<FN>Juliet</FN><TITLE/><TEL><WORK/><NUMBER>123</NUMBER></TEL><N><FAMILY>Capulet</FAMILY></N>",
    );
    for reader in &users {
        assert_vcard4(reader, "<fn><text>Juliet< <text>work< <text>123< <surname>Capulet< !title");
    }
}

#[test]
fn vcard4_is_read_as_a_vcard_temp_only_by_those_who_may_read_it() {
    let world = world("");
    let [juliet, romeo, tybalt] = users(&world);
    publish(&juliet, "<fn><text>Juliet</text></fn><tel><uri>tel:123</uri></tel>", "");
    for reader in [&juliet, &romeo] {
        assert_vcard_temp(reader, "<FN>Juliet< <NUMBER>123<");
    }
    assert_vcard_temp(&tybalt, "service-unavailable");
    assert_vcard4(&tybalt, "!Juliet< !123");
}

#[test]
fn writing_back_a_vcard_temp_keeps_private_properties_private_and_loses_none() {
    let world = world("");
    let [juliet, romeo, tybalt] = users(&world);
    let properties = "<fn><text>Juliet</text></fn><tel><text>123</text></tel><note><text>gone</text></note>";
    publish(&juliet, &format!("{properties}<pronouns><text>she</text></pronouns>"), "");
    save_vcard_temp(&juliet, "<FN>Jules</FN><TEL><VOICE/><NUMBER>123</NUMBER></TEL>");
    assert_vcard4(&romeo, ">Jules< >123< >she< !>Juliet< !gone");
    assert_vcard_temp(&romeo, ">Jules< >123< !gone");
    assert_vcard_temp(&tybalt, "service-unavailable");
    assert_vcard4(&tybalt, "!Jules !123 !she");
}

#[test]
fn adding_a_value_in_an_old_client_neither_reveals_nor_alters_the_private_ones() {
    let world = world("");
    let [juliet, romeo, tybalt] = users(&world);
    let cell = "<tel><parameters><type><text>cell</text></type></parameters><uri>tel:111</uri></tel>";
    publish(&juliet, cell, "");
    assert_vcard_temp(&juliet, "<TEL><CELL/><NUMBER>111<");
    save_vcard_temp(&juliet, "<FN>J</FN><TEL><NUMBER>111</NUMBER></TEL><TEL><WORK/><NUMBER>222</NUMBER></TEL>");
    assert_vcard4(&romeo, &format!("{cell} >work< >222< >J<"));
    assert_vcard_temp(&tybalt, ">J< !111 !222");
}

#[test]
fn setting_only_an_avatar_deletes_nothing_from_the_vcard4() {
    for options in ["", "access_model=open"] {
        let world = world("");
        let [juliet, romeo, _] = users(&world);
        publish(&juliet, "<fn><text>Juliet</text></fn>", options);
        save_vcard_temp(&juliet, "<PHOTO><TYPE>image/png</TYPE><BINVAL>YWJj</BINVAL></PHOTO>");
        assert_vcard4(&romeo, ">Juliet<");
        assert_vcard_temp(&romeo, ">Juliet< YWJj");
    }
}

#[test]
fn private_vcard4_removes_only_the_changed_fields_from_the_vcard_temp() {
    let world = world("");
    let [juliet, romeo, tybalt] = users(&world);
    save_vcard_temp(
        &juliet,
        "<FN>Juliet</FN><NICKNAME>J</NICKNAME><TEL><NUMBER>123</NUMBER></TEL><MAILER>pigeon</MAILER>",
    );
    publish(&juliet, "<fn><text>Jules</text></fn><nickname><text>J</text></nickname>", "");
    assert_vcard_temp(&romeo, ">Jules< >J< pigeon !>Juliet< !123");
    assert_vcard_temp(&tybalt, ">J< pigeon !Jules !>Juliet< !123");
}

#[test]
fn open_vcard4_is_public_until_its_node_is_closed() {
    let world = world("");
    let [juliet, romeo, tybalt] = users(&world);
    publish(&juliet, "<fn><text>Juliet</text></fn>", "access_model=open");
    assert_vcard_temp(&tybalt, "<FN>Juliet<");
    let form = crate::transcript::form_xml("pubsub#", "access_model=presence");
    let configure = format!(
        "<pubsub xmlns='{}'><configure node='{NODE}'>{form}</configure></pubsub>",
        vesta_xmpp::ns::PUBSUB_OWNER
    );
    assert_iq_response(&juliet, "set", "", &configure, "'result'");
    assert_vcard_temp(&tybalt, "service-unavailable");
    assert_vcard_temp(&romeo, "<FN>Juliet<");
}

#[test]
fn contact_details_from_an_app_never_reach_the_vcard4() {
    let world = world("");
    let [juliet, romeo, _] = users(&world);
    let marker = String::from_utf8(vesta_engine::login::app_marker().to_bytes("").to_vec()).expect("UTF-8");
    save_vcard_temp(&juliet, &format!("<FN>Juliet</FN><EMAIL><USERID>first@app</USERID></EMAIL>{marker}"));
    assert_vcard4(&romeo, ">Juliet< !@app");
    publish(&juliet, "<fn><text>Jules</text></fn>", "access_model=open");
    assert_vcard_temp(&juliet, ">Jules< first@app");
    save_vcard_temp(&juliet, "<FN>Jules</FN><EMAIL><USERID>second@app</USERID></EMAIL>");
    assert_vcard4(&romeo, ">Jules< !@app");
}
