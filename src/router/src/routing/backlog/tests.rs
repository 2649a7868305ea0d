//! Tests of the order in which a backlog returns stored messages and held stanzas.

use vesta_xmpp::Jid;

use super::*;

fn range(after: u64, up_to: u64) -> IdRange {
    IdRange { after: StoredId(after), up_to: StoredId(up_to) }
}

fn message(stored_id: u64) -> Arc<Envelope> {
    let mut message = Envelope::new(StanzaType::Message(MessageType::Groupchat));
    message.id = Some(stored_id.to_string().into());
    message.set_stored_id(stored_id);
    Arc::new(message)
}

fn presence(nick: &str, id: &str) -> Arc<Envelope> {
    let from = Jid::parse(&format!("hall@rooms.example.com/{nick}")).unwrap();
    let mut presence = Envelope::new(StanzaType::Presence(PresenceType::Available)).with_from(from);
    presence.id = Some(id.into());
    Arc::new(presence)
}

/// Empties a backlog, with pages of two messages from a store that has `stored_ids`.
fn drain(mut backlog: Backlog, stored_ids: &[u64]) -> Vec<String> {
    let mut ids = Vec::new();
    let mut page = None;
    loop {
        while let Some(stanza) = backlog.pop(page.as_ref()) {
            ids.push(stanza.id.as_deref().unwrap().to_owned());
        }
        let Some(mut range) = backlog.range_to_read() else { break };
        let wanted = stored_ids.iter().filter(|id| (range.after.0 + 1..=range.up_to.0).contains(*id));
        let messages: Vec<_> = wanted.take(2).map(|id| message(*id)).collect();
        if let [_, last] = &messages[..] {
            range.up_to = StoredId(last.stored_id());
        }
        page = Some(Page { range, messages });
    }
    assert_eq!((backlog.len(), backlog.size_bytes(), backlog.has_range()), (0, 0, false));
    ids
}

#[test]
fn held_stanzas_keep_their_places_among_stored_messages() {
    let mut backlog = Backlog::default();
    backlog.push_range(range(10, 20));
    backlog.push_range(range(20, 30));
    backlog.push(presence("ann", "joins"));
    backlog.push_range(range(30, 60));
    assert_eq!(backlog.len(), 3);
    assert_eq!(drain(backlog, &[10, 15, 20, 30, 40, 50, 60, 70]), ["15", "20", "30", "joins", "40", "50", "60"]);
}

#[test]
fn messages_between_two_ranges_are_left_out() {
    let mut backlog = Backlog::default();
    backlog.push_range(range(0, 10));
    backlog.push_range(range(30, 40));
    assert_eq!(drain(backlog, &[10, 20, 30, 40]), ["10", "40"]);
}

#[test]
fn deleted_messages_end_a_range() {
    let mut backlog = Backlog::default();
    backlog.push_range(range(0, 50));
    backlog.push(presence("ann", "leaves"));
    assert_eq!(drain(backlog, &[10]), ["10", "leaves"]);
}

#[test]
fn size_does_not_follow_the_number_of_messages_and_updates() {
    let mut backlog = Backlog::default();
    for number in 0..10_000 {
        backlog.push_range(range(number, number + 1));
        backlog.push(presence(&format!("user-{}", number % 50), &number.to_string()));
        assert!(backlog.len() <= 210, "{} entries", backlog.len());
    }
    backlog.compact();
    let newest: Vec<_> = (9_950..10_000).map(|number| number.to_string()).collect();
    assert_eq!(drain(backlog, &[]), newest);
}

#[test]
fn position_that_is_learned_later_moves_the_start() {
    for (position, expected) in [(10, &["20", "30", "40"][..]), (30, &["40"]), (40, &[])] {
        let mut backlog = Backlog::default();
        backlog.push_range(range(20, 40));
        backlog.start_at(StoredId(position));
        assert_eq!(drain(backlog, &[10, 20, 30, 40]), expected);
    }
    let mut backlog = Backlog::default();
    backlog.push(message(40));
    backlog.start_at(StoredId(20));
    assert_eq!(drain(backlog, &[10, 20, 30, 40]), ["30", "40"]);
}

#[test]
fn removal_from_a_room_is_not_superseded() {
    let xml = "<presence xmlns='jabber:client' type='unavailable' id='kicked' from='hall@rooms.example.com/ann'>\
               <x xmlns='http://jabber.org/protocol/muc#user'><status code=\"110\"/></x></presence>";
    let mut backlog = Backlog::default();
    backlog.push(Arc::new(Envelope::read_standalone(xml.as_bytes()).unwrap()));
    backlog.push(presence("ann", "another ann"));
    assert_eq!(drain(backlog, &[]), ["kicked", "another ann"]);
}
