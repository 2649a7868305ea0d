//! Tests the times of stored messages after a router's clock was wrong.

use crate::transcript::{online_users, send_iq, take_received_xml, text_between, world};

const NINE_HOURS_MS: u64 = 9 * 3_600_000;
const ROOM: &str = "coven@rooms.example.com";

fn stamp_of<'a>(stanzas: &'a [String], body: &str) -> &'a str {
    let stanza = stanzas.iter().find(|it| it.contains(&format!(">{body}<"))).expect("the message");
    assert!(!stanza.contains("arrived"), "{stanza}");
    text_between(stanza, "stamp='", '\'')
}

#[test]
fn messages_get_the_right_time_once_the_clock_is_corrected() {
    let world = world("");
    let [romeo] = online_users(&world, ["romeo"]);
    world.ensure_account("juliet@example.com");
    let join = format!("<presence to='{ROOM}/romeo'><x xmlns='http://jabber.org/protocol/muc'/></presence>");
    romeo.sends(&join);
    let send = |body: &str| {
        romeo.sends(&format!("<message type='chat' to='juliet@example.com'><body>{body}</body></message>"));
        romeo.sends(&format!("<message type='groupchat' to='{ROOM}'><body>{body}</body></message>"));
    };
    send("before");
    world.advance(NINE_HOURS_MS);
    send("ahead");
    world.set_clock_back(NINE_HOURS_MS);
    send("after");
    world.forget_caches();
    send("latest");
    world.forget_received();

    let juliet = world.connect("juliet@example.com/balcony");
    juliet.sends("<presence/>");
    let mut readings = vec![take_received_xml(&juliet)];
    romeo.sends(&join);
    readings.push(take_received_xml(&romeo));
    let now = format!("<field var='end'><value>{}</value></field>", stamp_of(&readings[0], "after"));
    let form_type = "<field var='FORM_TYPE' type='hidden'><value>urn:xmpp:mam:2</value></field>";
    let query =
        format!("<query xmlns='urn:xmpp:mam:2'><x xmlns='jabber:x:data' type='submit'>{form_type}{now}</x></query>");
    for archive in ["romeo@example.com", ROOM] {
        send_iq(&romeo, "set", archive, &query);
        readings.push(take_received_xml(&romeo));
    }
    for stanzas in readings {
        assert_eq!(stamp_of(&stanzas, "after"), stamp_of(&stanzas, "before"));
    }
}
