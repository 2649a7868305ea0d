//! Tests of a peer's positions in a room.

use vesta_engine::feed::set_direct_previous_id;
use vesta_xmpp::MessageType;

use super::*;

fn room() -> BareJid {
    BareJid::parse("hall@rooms.example.com").unwrap()
}

fn route(user: &str) -> Route {
    (room(), Jid::parse(&format!("{user}@example.net/with space")).unwrap())
}

fn message(id: u64) -> Arc<Envelope> {
    let mut message = Envelope::new(StanzaType::Message(MessageType::Groupchat)).with_from(room());
    message.set_stored_id(id);
    set_direct_previous_id(&mut message, StoredId(id - 1));
    Arc::new(message)
}

/// Reads the next source's range from a store that has every id, and takes all that it covers.
fn take_page(backlogs: &mut PeerBacklogs) -> Vec<(String, u64)> {
    let (source, range) = backlogs.next_source().unwrap();
    let range = range.unwrap();
    let page = Page { range, messages: (range.after.0 + 1..=range.up_to.0).map(message).collect() };
    let taken = backlogs.take(&source, Some(&page), (100, 1 << 20));
    taken.iter().map(|it| (it.to.as_ref().unwrap().local().unwrap().to_owned(), it.stored_id())).collect()
}

#[test]
fn one_read_serves_occupants_who_joined_at_different_times() {
    let mut backlogs = PeerBacklogs::default();
    backlogs.start_after(&route("ann"), StoredId(10));
    assert_eq!(backlogs.place_stored(&route("ann"), &message(11), true), Placement::Backlog);
    backlogs.start_after(&route("bob"), StoredId(11));
    for user in ["ann", "bob"] {
        assert_eq!(backlogs.place_stored(&route(user), &message(12), true), Placement::Backlog);
    }
    assert_eq!(take_page(&mut backlogs), [("ann".into(), 11), ("bob".into(), 12), ("ann".into(), 12)]);
    assert!(backlogs.is_empty());
    assert_eq!(backlogs.place_stored(&route("ann"), &message(13), false), Placement::Window);
}

#[test]
fn next_leader_continues_after_the_confirmed_message() {
    let mut first = PeerBacklogs::default();
    first.start_after(&route("ann"), StoredId(10));
    for id in 11..=13 {
        assert_eq!(first.place_stored(&route("ann"), &message(id), false), Placement::Window);
    }
    first.confirm(&route("ann"), StoredId(11));

    let mut second = PeerBacklogs::default();
    for (room, value) in first.take_changed_positions() {
        second.restore(room, &value.unwrap());
    }
    assert_eq!(second.occupants_before(&room(), StoredId(13)).count(), 1);
    assert_eq!(second.place_stored(&route("ann"), &message(11), false), Placement::Backlog);
    assert!(second.is_empty(), "a duplicate leaves nothing behind");
    second.place_stored(&route("ann"), &message(13), false);
    assert_eq!(take_page(&mut second), [("ann".into(), 12), ("ann".into(), 13)]);
}

#[test]
fn idle_room_is_deleted_from_the_store() {
    let mut backlogs = PeerBacklogs::default();
    backlogs.start_after(&route("ann"), StoredId(10));
    backlogs.forget_idle_rooms();
    assert!(backlogs.take_changed_positions()[0].1.is_some());
    backlogs.forget_idle_rooms();
    assert_eq!(backlogs.take_changed_positions(), [(room(), None)]);
}

#[test]
fn next_leader_learns_once_which_occupants_were_at_risk() {
    let mut first = PeerBacklogs::default();
    assert!(first.mark_at_risk(&route("ann")));
    assert!(!first.mark_at_risk(&route("ann")));
    let (room, value) = first.take_changed_positions().remove(0);

    let mut second = PeerBacklogs::default();
    assert_eq!(second.restore(room.clone(), &value.unwrap()), [route("ann")]);
    assert_eq!(second.take_changed_positions(), [(room.clone(), None)]);

    first.clear_risks();
    assert_eq!(first.take_changed_positions(), [(room, None)]);
}
