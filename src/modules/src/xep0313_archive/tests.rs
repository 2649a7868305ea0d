//! Transcript tests of the message archive. Their archive ids are message store ids: the time in milliseconds, shifted,
//! in hexadecimal.

use vesta_engine::engine::AdminCommand;
use vesta_engine::roster::RosterItem;
use vesta_engine::testing::{Actor, World};
use vesta_xmpp::{BareJid, Envelope};

use super::*;
use crate::transcript::iq_error;
use crate::xep0160_offline::{self, OfflineMessages};

const ROMEO: &str = "romeo@example.net/orchard";
const JULIET: &str = "juliet@example.com/balcony";

fn world(config: Config) -> World {
    let offline = OfflineMessages::new(&xep0160_offline::Config::default());
    World::new(vec![Arc::new(Archive::new(&config)), Arc::new(offline)])
}

/// The id of the first entry in the given millisecond.
fn archive_id_at(milliseconds: u64) -> String {
    format!("{:x}", milliseconds << 20)
}

fn send_chat(actor: &Actor<'_>, to: &str, body: &str) {
    actor.sends(&format!("<message type='chat' to='{to}'><body>{body}</body></message>"));
}

fn stanza_id(by: &str, id: &str) -> String {
    format!("<stanza-id xmlns='urn:xmpp:sid:0' by='{by}' id='{id}'/>")
}

/// Romeo sends Juliet five messages, at 1, 2, 3, 4 and 5 seconds. All received stanzas are discarded.
fn send_five_messages(world: &World) -> (Actor<'_>, Actor<'_>) {
    let romeo = world.connect_available(ROMEO);
    let juliet = world.connect_available(JULIET);
    for number in 1..=5 {
        world.advance(1_000);
        send_chat(&romeo, "juliet@example.com", &number.to_string());
    }
    world.forget_received();
    (romeo, juliet)
}

fn query(content: &str) -> String {
    format!("<query xmlns='urn:xmpp:mam:2' queryid='f27'>{content}</query>")
}

fn rsm_set(content: &str) -> String {
    format!("<set xmlns='http://jabber.org/protocol/rsm'>{content}</set>")
}

fn form(fields: &[(&str, &str)]) -> String {
    let field = |(name, value): &(&str, &str)| {
        let values: String = value.split(' ').map(|value| format!("<value>{value}</value>")).collect();
        format!("<field var='{name}'>{values}</field>")
    };
    format!(
        "<x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE' type='hidden'><value>urn:xmpp:mam:2</value></field>{}\
         </x>",
        fields.iter().map(field).collect::<String>()
    )
}

fn send_query(actor: &Actor<'_>, content: &str) {
    actor.sends(&format!("<iq type='set' id='q'>{}</iq>", query(content)));
}

/// Expects the message that Romeo sent at this second as a query result.
fn expect_result(actor: &Actor<'_>, second: u64) {
    let id = archive_id_at(second * 1_000);
    actor.receives(&format!(
        "<message from='juliet@example.com' to='{JULIET}'><result xmlns='urn:xmpp:mam:2' queryid='f27' id='{id}'>\
         <forwarded xmlns='urn:xmpp:forward:0'><delay xmlns='urn:xmpp:delay' stamp='1970-01-01T00:00:0{second}Z'/>\
         <message xmlns='jabber:client' type='chat' from='{ROMEO}' to='juliet@example.com'><body>{second}</body>{}</message>\
         </forwarded></result></message>",
        stanza_id("juliet@example.com", &id)
    ));
}

/// Expects the `<fin/>` response that follows the results.
fn expect_fin(actor: &Actor<'_>, complete: bool, page: &[u64]) {
    let complete = if complete { " complete='true'" } else { "" };
    let ends = match (page.first(), page.last()) {
        (Some(first), Some(last)) => {
            format!("<first>{}</first><last>{}</last>", archive_id_at(first * 1_000), archive_id_at(last * 1_000))
        }
        _ => String::new(),
    };
    actor.receives(&format!(
        "<iq type='result' id='q'><fin xmlns='urn:xmpp:mam:2'{complete}>{}</fin></iq>",
        rsm_set(&ends)
    ));
}

fn expect_page(actor: &Actor<'_>, content: &str, complete: bool, seconds: &[u64]) {
    send_query(actor, content);
    seconds.iter().for_each(|second| expect_result(actor, *second));
    expect_fin(actor, complete, seconds);
    actor.receives_nothing();
}

fn expect_query_error(actor: &Actor<'_>, content: &str, kind: &str, condition: &str) {
    send_query(actor, content);
    actor.receives(&iq_error("id='q'", &query(content), kind, condition));
}

/// XEP-0313 §3.2, XEP-0359: the recipient's copy carries only its id in the recipient's archive.
#[test]
fn delivered_message_carries_the_recipients_archive_id() {
    let world = world(Config::default());
    let romeo = world.connect_available(ROMEO);
    let juliet = world.connect_available(JULIET);
    world.advance(1_000);
    romeo.sends(
        "<message type='chat' to='juliet@example.com'><body>Hi</body><origin-id xmlns='urn:xmpp:sid:0' id='o1'/></message>",
    );
    juliet.receives(&format!(
        "<message type='chat' from='{ROMEO}'><body>Hi</body><origin-id xmlns='urn:xmpp:sid:0' id='o1'/>{}</message>",
        stanza_id("juliet@example.com", &archive_id_at(1_000))
    ));
    romeo.sends("<message type='chat' to='juliet@example.com'><active xmlns='http://jabber.org/protocol/chatstates'/></message>");
    juliet.receives(&format!(
        "<message type='chat' from='{ROMEO}'><active xmlns='http://jabber.org/protocol/chatstates'/></message>"
    ));
    world.nobody_receives_anything();
}

/// With archiving enabled, a message between online users makes no store calls except to write the sender's and the
/// recipient's archive entries.
#[test]
fn message_between_online_users_costs_only_two_store_writes() {
    let world = world(Config::default());
    let (romeo, _juliet) = send_five_messages(&world);
    world.store().take_calls();
    send_chat(&romeo, "juliet@example.com", "Hi");
    assert_eq!(world.store().take_calls(), ["submit", "submit"]);
}

/// §4.3: paging works forwards and backwards, with full and partial pages, each in chronological order.
#[test]
fn an_archive_is_read_page_by_page_in_both_directions() {
    let world = world(Config::default());
    let (_, juliet) = send_five_messages(&world);
    expect_page(&juliet, "", true, &[1, 2, 3, 4, 5]);
    expect_page(&juliet, &rsm_set("<max>2</max>"), false, &[1, 2]);
    expect_page(&juliet, &rsm_set(&format!("<max>2</max><after>{}</after>", archive_id_at(2_000))), false, &[3, 4]);
    expect_page(&juliet, &rsm_set(&format!("<max>2</max><after>{}</after>", archive_id_at(4_000))), true, &[5]);
    expect_page(&juliet, &rsm_set(&format!("<max>2</max><after>{}</after>", archive_id_at(5_000))), true, &[]);
    expect_page(&juliet, &rsm_set("<max>2</max><before/>"), false, &[4, 5]);
    expect_page(&juliet, &rsm_set(&format!("<max>2</max><before>{}</before>", archive_id_at(4_000))), false, &[2, 3]);
    expect_page(&juliet, &rsm_set(&format!("<max>2</max><before>{}</before>", archive_id_at(2_000))), true, &[1]);
    expect_page(&juliet, &rsm_set("<max>5</max><before/>"), true, &[1, 2, 3, 4, 5]);
}

/// §4.1: a query filters by time, ids and correspondent, and a result must match all filters.
#[test]
fn query_filters_by_time_id_and_correspondent() {
    let world = world(Config::default());
    let (_, juliet) = send_five_messages(&world);
    let second = |second: u64| format!("1970-01-01T00:00:0{second}Z");
    expect_page(&juliet, &form(&[("start", &second(2)), ("end", &second(4))]), true, &[2, 3, 4]);
    expect_page(&juliet, &form(&[("start", "1969-12-31T23:59:59Z"), ("end", &second(1))]), true, &[1]);
    expect_page(&juliet, &form(&[("start", "9999-12-31T23:59:59Z")]), true, &[]);
    expect_page(&juliet, &form(&[("end", "1969-12-31T23:59:59Z")]), true, &[]);
    expect_page(
        &juliet,
        &form(&[("after-id", &archive_id_at(2_000)), ("before-id", &archive_id_at(5_000))]),
        true,
        &[3, 4],
    );
    expect_page(
        &juliet,
        &form(&[("ids", &format!("{} {}", archive_id_at(4_000), archive_id_at(1_000)))]),
        true,
        &[1, 4],
    );
    expect_page(&juliet, &form(&[("with", "romeo@example.net")]), true, &[1, 2, 3, 4, 5]);
    expect_page(&juliet, &form(&[("with", "romeo@example.net/field")]), true, &[]);
    expect_page(&juliet, &form(&[("with", "juliet@example.com")]), true, &[]);
    let both = form(&[("with", ROMEO), ("after-id", &archive_id_at(1_000))]) + &rsm_set("<max>1</max><before/>");
    expect_page(&juliet, &both, false, &[5]);
}

/// §4.3.4: a flipped page has the same results, newest first. Its `first` and `last` are unchanged.
#[test]
fn a_flipped_page_comes_newest_first() {
    let world = world(Config::default());
    let (_, juliet) = send_five_messages(&world);
    send_query(&juliet, &format!("{}<flip-page/>", rsm_set("<max>3</max><before/>")));
    [5, 4, 3].into_iter().for_each(|second| expect_result(&juliet, second));
    expect_fin(&juliet, false, &[3, 4, 5]);
}

/// XEP-0059 §2.6: a query with a `max` of 0 returns only the count.
#[test]
fn query_with_max_zero_returns_only_the_count() {
    let world = world(Config::default());
    let (_, juliet) = send_five_messages(&world);
    send_query(&juliet, &format!("{}{}", form(&[("after-id", &archive_id_at(2_000))]), rsm_set("<max>0</max>")));
    juliet.receives(&format!(
        "<iq type='result' id='q'><fin xmlns='urn:xmpp:mam:2'>{}</fin></iq>",
        rsm_set("<count>3</count>")
    ));
}

/// A page is limited in messages and in bytes, whatever the client requests.
#[test]
fn a_page_is_no_larger_than_the_server_allows() {
    let world = world(Config { page_default: 2, page_max: 3, ..Config::default() });
    let (romeo, juliet) = send_five_messages(&world);
    expect_page(&juliet, "", false, &[1, 2]);
    expect_page(&juliet, &rsm_set("<max>4294967295</max>"), false, &[1, 2, 3]);
    world.advance(1_000);
    for _ in 0..3 {
        send_chat(&romeo, "juliet@example.com", &"x".repeat(300 * 1024));
    }
    world.forget_received();
    send_query(&juliet, &rsm_set(&format!("<after>{}</after>", archive_id_at(5_000))));
    let large = juliet.take_received().map(|result| result.content.len());
    assert!(large.is_some_and(|bytes| bytes > 300 * 1024), "a page has at least one message, however large");
    expect_fin(&juliet, false, &[6]);
}

/// Invalid queries get the errors that §4.1.3, §4.3.2, XEP-0059 §2.4 and §3, and RFC 6120 §8.3.3.1 specify.
#[test]
fn invalid_queries_are_rejected_with_specific_errors() {
    let world = world(Config::default());
    let (_, juliet) = send_five_messages(&world);
    let unknown =
        ["nonsense", "0", "+1", "fffffffffffffffff", &archive_id_at(1_500), &archive_id_at(1_000).to_uppercase()];
    for id in unknown.into_iter().filter(|id| *id != self::archive_id_at(1_000)) {
        expect_query_error(&juliet, &rsm_set(&format!("<after>{id}</after>")), "cancel", "item-not-found");
        expect_query_error(&juliet, &rsm_set(&format!("<before>{id}</before>")), "cancel", "item-not-found");
        for field in ["after-id", "before-id", "ids"] {
            expect_query_error(&juliet, &form(&[(field, id)]), "cancel", "item-not-found");
        }
    }
    expect_query_error(
        &juliet,
        &form(&[("ids", &format!("{} {}", archive_id_at(1_000), archive_id_at(9_000)))]),
        "cancel",
        "item-not-found",
    );
    for max in ["-1", "ten", "", "4294967296", "1.5"] {
        expect_query_error(&juliet, &rsm_set(&format!("<max>{max}</max>")), "modify", "bad-request");
    }
    let both = rsm_set(&format!("<after>{0}</after><before>{0}</before>", archive_id_at(1_000)));
    expect_query_error(&juliet, &both, "modify", "bad-request");
    expect_query_error(&juliet, &form(&[("start", "yesterday")]), "modify", "bad-request");
    expect_query_error(&juliet, &form(&[("with", "@")]), "modify", "jid-malformed");
    expect_query_error(&juliet, "<x xmlns='jabber:x:data'/>", "modify", "bad-request");
    expect_query_error(&juliet, &rsm_set("<index>3</index>"), "cancel", "feature-not-implemented");
    expect_query_error(&juliet, &form(&[("include-groupchat", "true")]), "cancel", "feature-not-implemented");
    let ids = (0..=500).map(|number| format!("{number:x}")).collect::<Vec<_>>().join(" ");
    send_query(&juliet, &form(&[("ids", &ids)]));
    juliet.receives(&iq_error("id='q'", "", "modify", "policy-violation"));
    juliet.receives_nothing();
}

/// T14: another user's archive is inaccessible, and the errors reveal nothing.
#[test]
fn other_users_archive_is_inaccessible() {
    let world = world(Config::default());
    let (romeo, _) = send_five_messages(&world);
    let requests = [
        ("set", query("")),
        ("get", "<query xmlns='urn:xmpp:mam:2'/>".to_owned()),
        ("get", "<metadata xmlns='urn:xmpp:mam:2'/>".to_owned()),
        ("get", "<prefs xmlns='urn:xmpp:mam:2'/>".to_owned()),
        ("set", "<prefs xmlns='urn:xmpp:mam:2' default='never'><always/><never/></prefs>".to_owned()),
    ];
    for (kind, payload) in requests {
        for to in ["juliet@example.com", "nobody@example.com"] {
            romeo.sends(&format!("<iq type='{kind}' id='q' to='{to}'>{payload}</iq>"));
            romeo.receives(&iq_error(&format!("id='q' from='{to}'"), &payload, "cancel", "service-unavailable"));
        }
    }
    world.nobody_receives_anything();
}

/// §4.1.6: a query of type `get` returns the form.
#[test]
fn query_form_lists_the_supported_fields() {
    let world = world(Config::default());
    let juliet = world.connect_available(JULIET);
    juliet.sends("<iq type='get' id='f'><query xmlns='urn:xmpp:mam:2'/></iq>");
    juliet.receives(
        "<iq type='result' id='f'><query xmlns='urn:xmpp:mam:2'><x xmlns='jabber:x:data' type='form'>\
         <field type='hidden' var='FORM_TYPE'><value>urn:xmpp:mam:2</value></field>\
         <field type='jid-single' var='with'/><field type='text-single' var='start'/><field type='text-single' var='end'/>\
         <field type='text-single' var='before-id'/><field type='text-single' var='after-id'/>\
         <field type='list-multi' var='ids'><validate xmlns='http://jabber.org/protocol/xdata-validate' \
         datatype='xs:string'><open/></validate></field></x></query></iq>",
    );
}

/// §5: the metadata query.
#[test]
fn metadata_has_first_and_last_message() {
    let world = world(Config::default());
    let metadata = |actor: &Actor<'_>, ends: &str| {
        actor.sends("<iq type='get' id='m'><metadata xmlns='urn:xmpp:mam:2'/></iq>");
        actor.receives(&format!("<iq type='result' id='m'><metadata xmlns='urn:xmpp:mam:2'>{ends}</metadata></iq>"));
    };
    metadata(&world.connect_available("nurse@example.com/garden"), "");
    let (_, juliet) = send_five_messages(&world);
    metadata(
        &juliet,
        &format!(
            "<start id='{}' timestamp='1970-01-01T00:00:01Z'/><end id='{}' timestamp='1970-01-01T00:00:05Z'/>",
            archive_id_at(1_000),
            archive_id_at(5_000)
        ),
    );
}

/// §5.1.1: each account's archive gets one entry, however many resources receive the message. A message to oneself is
/// stored once.
#[test]
fn message_is_archived_once_per_account() {
    let world = world(Config::default());
    let romeo = world.connect_available(ROMEO);
    let _ = world.connect_available("romeo@example.net/field");
    world.connect_available(JULIET);
    world.connect_available("juliet@example.com/chamber");
    send_chat(&romeo, "juliet@example.com", "Hi");
    send_chat(&romeo, "romeo@example.net", "Do not forget the ladder");
    world.forget_received();
    let count = |account: &str| world.store().stored_messages(&BareJid::parse(account).expect("a JID")).len();
    assert_eq!((count("romeo@example.net"), count("juliet@example.com")), (2, 1));
}

/// The sender's archive stores a sent message under its own id, even if the message was never delivered.
#[test]
fn sent_message_is_stored_in_the_senders_archive() {
    let world = world(Config::default());
    world.add_remote_domain("montague.example");
    let romeo = world.connect_available(ROMEO);
    world.advance(1_000);
    send_chat(&romeo, "tybalt@montague.example", "Hold thy tongue");
    send_query(&romeo, "");
    romeo.receives(&format!(
        "<message from='romeo@example.net'><result xmlns='urn:xmpp:mam:2' queryid='f27' id='{0}'>\
         <forwarded xmlns='urn:xmpp:forward:0'><delay xmlns='urn:xmpp:delay' stamp='1970-01-01T00:00:01Z'/>\
         <message xmlns='jabber:client' type='chat' from='{ROMEO}' to='tybalt@montague.example'>\
         <body>Hold thy tongue</body>{1}</message></forwarded></result></message>",
        archive_id_at(1_000),
        stanza_id("romeo@example.net", &archive_id_at(1_000))
    ));
    expect_fin(&romeo, true, &[1]);
    world.remote_receives(&format!(
        "<message type='chat' from='{ROMEO}' to='tybalt@montague.example'><body>Hold thy tongue</body></message>"
    ));
}

/// XEP-0441: preferences have a default, can be set, are stored, and are limited in size.
#[test]
fn archiving_preferences_are_stored_and_size_limited() {
    let world = world(Config { preferences_max: 2, ..Config::default() });
    let romeo = world.connect_available(ROMEO);
    let juliet = world.connect_available(JULIET);
    let prefs = |default: &str, always: &str, never: &str| {
        format!(
            "<prefs xmlns='urn:xmpp:mam:2' default='{default}'><always>{always}</always><never>{never}</never></prefs>"
        )
    };
    let get = |expected: &str| {
        juliet.sends("<iq type='get' id='p'><prefs xmlns='urn:xmpp:mam:2'/></iq>");
        juliet.receives(&format!("<iq type='result' id='p'>{expected}</iq>"));
    };
    let set = |prefs: &str| {
        juliet.sends(&format!("<iq type='set' id='p'>{prefs}</iq>"));
        juliet.receives(&format!("<iq type='result' id='p'>{prefs}</iq>"));
    };
    let archived = |from: &Actor<'_>| {
        let account = BareJid::parse("juliet@example.com").expect("a JID");
        let before = world.store().stored_messages(&account).len();
        send_chat(from, "juliet@example.com", "Hi");
        juliet.take_received().expect("the message is delivered even if it is not archived");
        world.store().stored_messages(&account).len() - before == 1
    };
    get(&prefs("always", "", ""));
    assert!(archived(&romeo));
    set(&prefs("always", "", "<jid>romeo@example.net</jid>"));
    assert!(!archived(&romeo));
    world.forget_caches();
    assert!(!archived(&romeo), "the preference is stored");
    set(&prefs("never", "<jid>romeo@example.net/field</jid>", ""));
    assert!(!archived(&romeo), "a listed full JID does not match another resource");
    set(&prefs("never", &format!("<jid>{ROMEO}</jid>"), ""));
    assert!(archived(&romeo));
    set(&prefs("roster", "", ""));
    assert!(!archived(&romeo));
    let contact = BareJid::parse("romeo@example.net").expect("a JID");
    world.put_roster_item("juliet@example.com", RosterItem { listed: true, ..RosterItem::new(contact) });
    assert!(archived(&romeo));
    get(&prefs("roster", "", ""));

    let jid = |number: u32| format!("<jid>a{number}@example.com</jid>");
    let refused = |prefs: &str, condition: &str| {
        juliet.sends(&format!("<iq type='set' id='p'>{prefs}</iq>"));
        juliet.receives(&iq_error("id='p'", prefs, "modify", condition));
    };
    refused(&prefs("always", &(jid(1) + &jid(2)), &jid(3)), "policy-violation");
    refused(&prefs("sometimes", "", ""), "bad-request");
    refused(&prefs("always", "<jid>@</jid>", ""), "jid-malformed");
    get(&prefs("roster", "", ""));
}

/// While the store is unavailable, uncached archiving preferences are unknown, so messages can be neither archived nor
/// delivered.
#[test]
fn store_outage_bounces_archivable_messages_but_not_other_stanzas() {
    let world = world(Config::default());
    let (romeo, juliet) = send_five_messages(&world);
    world.store().set_unavailable(true);
    send_chat(&romeo, "juliet@example.com", "Hi");
    let error = |from: &str| {
        format!(
            "<message type='error' from='{from}'><body>Hi</body><error type='wait'>\
             <resource-constraint xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>"
        )
    };
    romeo.receives(&error("juliet@example.com"));
    romeo.sends("<message type='chat' to='juliet@example.com'><active xmlns='http://jabber.org/protocol/chatstates'/></message>");
    juliet.receives(&format!(
        "<message type='chat' from='{ROMEO}'><active xmlns='http://jabber.org/protocol/chatstates'/></message>"
    ));
    world.nobody_receives_anything();
}

/// §5.1.1, XEP-0160: one entry is both archived and offline. It is not flushed to a client that has read the archive.
#[test]
fn offline_messages_are_archived_once_and_flushed_only_to_non_mam_clients() {
    let world = world(Config::default());
    let romeo = world.connect_available(ROMEO);
    let account = world.ensure_account("juliet@example.com");
    world.advance(1_000);
    send_chat(&romeo, "juliet@example.com", "1");
    romeo.sends(
        "<message type='chat' to='juliet@example.com'><body>not archived</body>\
         <no-permanent-store xmlns='urn:xmpp:hints'/></message>",
    );
    assert_eq!(world.store().stored_messages(&account).len(), 2, "one entry each");

    let reader = world.connect("juliet@example.com/reader");
    // A query for another correspondent does not count as reading the archive.
    let narrow = "<x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE'><value>urn:xmpp:mam:2</value></field>\
                  <field var='with'><value>nurse@example.com</value></field></x>";
    send_query(&reader, narrow);
    reader.take_received().expect("an empty result");
    let has_read_archive = || reader.session().is_some_and(|session| session.reads_archive.is_some());
    assert!(!has_read_archive());
    send_query(&reader, "");
    reader.take_received().expect("the archived message");
    expect_fin(&reader, true, &[1]);
    assert!(has_read_archive());
    reader.sends("<presence/>");
    reader.receives("<presence from='juliet@example.com/reader'/>");
    let stamp = "<delay xmlns='urn:xmpp:delay' from='example.com' stamp='1970-01-01T00:00:01Z'>Offline Storage</delay>";
    reader.receives(&format!(
        "<message type='chat' from='{ROMEO}'><body>not archived</body><no-permanent-store xmlns='urn:xmpp:hints'/>{stamp}\
         </message>"
    ));
    reader.receives_nothing();
    assert_eq!(world.store().stored_messages(&account).len(), 1, "the unarchived message is deleted after delivery");
    reader.disconnects();
    world.forget_received();

    world.advance(1_000);
    send_chat(&romeo, "juliet@example.com", "2");
    let juliet = world.connect(JULIET);
    juliet.sends("<presence/>");
    juliet.receives(&format!("<presence from='{JULIET}'/>"));
    juliet.receives(&format!(
        "<message type='chat' from='{ROMEO}'><body>2</body>{}{}</message>",
        stanza_id("juliet@example.com", &archive_id_at(2_000)),
        stamp.replace("01Z", "02Z")
    ));
    juliet.receives_nothing();
    expect_page(&juliet, "", true, &[1, 2]);
}

/// An unacked archived message becomes an offline message again, without being stored a second time (P1).
#[test]
fn unacked_archived_message_returns_to_offline_queue_as_the_same_entry() {
    let world = world(Config::default());
    let romeo = world.connect_available(ROMEO);
    let juliet = world.connect_available(JULIET);
    world.advance(1_000);
    send_chat(&romeo, "juliet@example.com", "1");
    juliet.loses_connection();
    world.forget_received();
    let juliet = world.connect(JULIET);
    juliet.sends("<presence/>");
    juliet.receives(&format!("<presence from='{JULIET}'/>"));
    juliet.receives(&format!(
        "<message type='chat' from='{ROMEO}'><body>1</body>{}\
         <delay xmlns='urn:xmpp:delay' from='example.com' stamp='1970-01-01T00:00:01Z'>Offline Storage</delay></message>",
        stanza_id("juliet@example.com", &archive_id_at(1_000))
    ));
    juliet.receives_nothing();
    expect_page(&juliet, "", true, &[1]);
}

/// The next session starts before the store has marked the message as offline again. It gets the message once.
#[test]
fn unacked_message_reaches_a_session_started_before_it_was_requeued() {
    let world = world(Config::default());
    let romeo = world.connect_available(ROMEO);
    let juliet = world.connect_available(JULIET);
    world.advance(1_000);
    send_chat(&romeo, "juliet@example.com", "1");
    juliet.sends("<presence type='unavailable'/>");
    world.advance(1_000);
    send_chat(&romeo, "juliet@example.com", "2");
    juliet.receives(&format!(
        "<message type='chat' from='{ROMEO}'><body>1</body>{}</message>",
        stanza_id("juliet@example.com", &archive_id_at(1_000))
    ));
    let account = world.ensure_account("juliet@example.com");
    let offline_flags =
        || world.store().stored_messages(&account).iter().map(|entry| entry.waiting).collect::<Vec<_>>();
    assert_eq!(offline_flags(), [false, true]);

    // Message 2 is an offline message, and message 1 is about to become one.
    let lost = world.connect_available("juliet@example.com/chamber");
    send_chat(&romeo, "juliet@example.com/chamber", "3");
    world.pause_store_writes();
    lost.loses_connection();
    let next = world.connect("juliet@example.com/attic");
    next.sends("<presence/>");
    next.receives("<presence from='juliet@example.com/attic'/>");
    let late = next.take_received().expect("the message");
    assert!(late.content.starts_with(b"<body>3"));
    world.resume_store_writes();
    next.receives_nothing();
    assert_eq!(offline_flags(), [false, false, false]);
    next.disconnects();
    world.connect_available(JULIET).receives_nothing();
}

/// P3: the session has already read the unacked message in the archive, in its correct position.
#[test]
fn unacked_message_is_not_redelivered_to_a_session_that_read_the_archive() {
    let world = world(Config::default());
    let romeo = world.connect_available(ROMEO);
    let phone = world.connect_available("juliet@example.com/phone");
    world.advance(1_000);
    send_chat(&romeo, "juliet@example.com/phone", "1");
    world.advance(1_000);
    let laptop = world.connect(JULIET);
    send_query(&laptop, "");
    laptop.sends("<presence/>");
    while laptop.take_received().is_some() {}
    phone.loses_connection();
    laptop.receives("<presence type='unavailable' from='juliet@example.com/phone'/>");
    laptop.receives_nothing();
}

/// P3: an undelivered message is flushed before a newer one that is already offline.
#[test]
fn unacked_message_is_flushed_before_newer_offline_messages() {
    let world = world(Config::default());
    let romeo = world.connect_available(ROMEO);
    let juliet = world.connect_available(JULIET);
    world.advance(1_000);
    send_chat(&romeo, "juliet@example.com", "1");
    juliet.sends("<presence type='unavailable'/>");
    world.advance(1_000);
    send_chat(&romeo, "juliet@example.com", "2");
    world.pause_store_writes();
    juliet.loses_connection();
    let next = world.connect("juliet@example.com/attic");
    next.sends("<presence/>");
    next.receives("<presence from='juliet@example.com/attic'/>");
    for body in ["<body>1", "<body>2"] {
        assert!(next.take_received().is_some_and(|message| message.content.starts_with(body.as_bytes())), "{body}");
    }
    world.resume_store_writes();
    next.receives_nothing();
    next.disconnects();
    world.connect_available(JULIET).receives_nothing();
}

/// P1, P2: a failed leader may have stored a message without delivering it to every session. The new leader completes
/// the delivery, once.
#[test]
fn new_leader_completes_delivery_of_an_already_stored_message() {
    let world = world(Config::default());
    let romeo = world.connect_available(ROMEO);
    let balcony = world.connect_available(JULIET);
    let message = "<message type='chat' to='juliet@example.com'><body>Hi</body><origin-id xmlns='urn:xmpp:sid:0' id='o1'/></message>";
    romeo.sends(message);
    balcony.take_received().expect("the message");
    let chamber = world.connect_available("juliet@example.com/chamber");
    world.forget_received();
    world.forget_caches();
    romeo.sends(message);
    let late = chamber.take_received().expect("the message");
    assert!(late.stored_id() > 0);
    romeo.sends(message);
    world.nobody_receives_anything();
}

/// XEP-0313 §3: new archive ids are opaque, and the plain ids that clients received earlier still work.
#[test]
fn plain_and_opaque_ids_page_through_one_archive() {
    let world = world(Config::default());
    let (romeo, juliet) = send_five_messages(&world);
    world.use_opaque_ids();
    let opaque = ["6", "7"].map(|body| {
        send_chat(&romeo, JULIET, body);
        let message = juliet.take_received().expect("the message").to_element().expect("XML");
        vesta_xmpp::payload::stanza_id::StanzaId::from_stanza(&message, "juliet@example.com").expect("an id").id
    });
    assert!(opaque.iter().all(|id| id.len() == 32) && opaque[0][..8] != opaque[1][..8], "{opaque:?}");
    world.forget_caches();
    let page = |position: &str, id: &str| {
        send_query(&juliet, &rsm_set(&format!("<max>2</max><{position}>{id}</{position}>")));
        let results =
            std::iter::from_fn(|| juliet.take_received()).filter_map(|it| it.payload_element().ok().flatten());
        results.filter_map(|result| result.attribute("id").map(str::to_owned)).collect::<Vec<_>>()
    };
    assert_eq!(page("after", &archive_id_at(4_000)), [archive_id_at(5_000), opaque[0].clone()]);
    assert_eq!(page("before", &opaque[1]), [archive_id_at(5_000), opaque[0].clone()]);
    assert_eq!(page("after", &opaque[0]), [opaque[1].clone()]);
}

/// XEP-0004 §3.2: a field with an empty value is treated as unset.
#[test]
fn an_empty_filter_field_filters_nothing() {
    let world = world(Config::default());
    let (_, juliet) = send_five_messages(&world);
    send_query(&juliet, &form(&[("with", ""), ("start", ""), ("ids", "")]));
    (1..=5).for_each(|second| expect_result(&juliet, second));
}

/// Undelivered query results are not stored, because the client repeats the query.
#[test]
fn undelivered_query_results_are_not_stored() {
    let world = world(Config::default());
    let (_, juliet) = send_five_messages(&world);
    send_query(&juliet, "");
    juliet.loses_connection();
    let juliet = world.connect_available(JULIET);
    expect_page(&juliet, "", true, &[1, 2, 3, 4, 5]);
}

/// Undelivered query results are not rerouted to another device.
#[test]
fn undelivered_query_results_are_not_rerouted() {
    let world = world(Config::default());
    let (_, juliet) = send_five_messages(&world);
    let laptop = world.connect_available("juliet@example.com/laptop");
    send_query(&juliet, "");
    juliet.loses_connection();
    laptop.receives(&format!("<presence type='unavailable' from='{JULIET}'/>"));
    laptop.receives_nothing();
}

/// A retransmitted message is deduplicated in the sender's and the recipient's archive, also by a shard's new leader
/// (P2).
#[test]
fn retransmitted_message_is_stored_and_delivered_once() {
    let world = world(Config::default());
    let romeo = world.connect_available(ROMEO);
    let juliet = world.connect_available(JULIET);
    let message = "<message type='chat' to='juliet@example.com'><body>Hi</body><origin-id xmlns='urn:xmpp:sid:0' id='o1'/></message>";
    let counts = || {
        ["romeo@example.net", "juliet@example.com"]
            .map(|account| world.store().stored_messages(&BareJid::parse(account).expect("a JID")).len())
    };
    romeo.sends(message);
    juliet.take_received().expect("the message");
    romeo.sends(message);
    let field = world.connect_available("romeo@example.net/field");
    field.sends(message);
    world.forget_caches();
    romeo.sends(message);
    assert_eq!(counts(), [1, 1]);
    world.nobody_receives_anything();

    send_chat(&romeo, "juliet@example.com", "without an id");
    juliet.take_received().expect("the message");
    romeo.sends_again("<message type='chat' to='juliet@example.com'><body>without an id</body></message>");
    world.forget_caches();
    romeo.sends_again("<message type='chat' to='juliet@example.com'><body>without an id</body></message>");
    assert_eq!(counts(), [2, 2]);
    world.nobody_receives_anything();

    // The same origin id from another sender is a different message.
    world.connect_available("nurse@example.com/garden").sends(message);
    juliet.take_received().expect("another message");
    assert_eq!(counts(), [2, 3]);
}

/// Retention: expired messages are deleted in small batches, and offline messages are kept.
#[test]
fn messages_past_the_retention_period_are_pruned() {
    let world = world(Config { retention_days: 1, ..Config::default() });
    let (_, juliet) = send_five_messages(&world);
    assert_eq!(world.prune("example.com", 100), 0);
    world.advance(DAY_MS - 2_000);
    assert_eq!(world.prune("example.com", 1), 1);
    assert_eq!(world.prune("example.com", 100), 1);
    expect_page(&juliet, "", true, &[3, 4, 5]);
    expect_query_error(
        &juliet,
        &rsm_set(&format!("<after>{}</after>", archive_id_at(1_000))),
        "cancel",
        "item-not-found",
    );
}

/// A new account does not inherit the archive of a removed account with the same name.
#[test]
fn a_removed_account_leaves_no_archive() {
    let world = world(Config::default());
    send_five_messages(&world);
    assert_eq!(world.administer("juliet@example.com", AdminCommand::Remove), Ok(()));
    let juliet = world.connect_available(JULIET);
    expect_page(&juliet, "", true, &[]);
}

/// T25: the connection manager strips stanza ids that are forged in the server's name. This tests the function that it
/// calls.
#[test]
fn forged_stanza_id_is_stripped_at_the_edge() {
    let forged = "<message xmlns='jabber:client'><body>Hi</body>\
                  <stanza-id xmlns='urn:xmpp:sid:0' by='juliet@example.com' id='forged'/>\
                  <stanza-id xmlns='urn:xmpp:sid:0' by='room@elsewhere.example' id='theirs'/>\
                  <origin-id xmlns='urn:xmpp:sid:0' id='o1'/></message>";
    let mut stanza = Envelope::read_standalone(forged.as_bytes()).expect("XML");
    assert_eq!(stanza.strip_server_asserted(|by| by.domain() == "example.com").ok(), Some(1));
    let remaining_content = String::from_utf8_lossy(&stanza.content).into_owned();
    assert!(
        !remaining_content.contains("forged")
            && remaining_content.contains("theirs")
            && remaining_content.contains("o1"),
        "{remaining_content}"
    );
}
