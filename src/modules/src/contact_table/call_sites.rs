//! Ties the table's rows to the source. Each file that sends a stanza is listed with the number of its calls, and with
//! the rows that cover them or the reason why no row is needed. A new call fails the test until it is listed.

use std::collections::BTreeMap;
use std::path::Path;

use super::paths::paths;

/// The methods of `Context` by which a module causes a stanza or a subscription for a user.
const SENDING_METHODS: [&str; 14] = [
    "deliver",
    "deliver_missed",
    "deliver_to_each",
    "fan_out",
    "fan_out_to_audience",
    "may_contact",
    "publish",
    "request",
    "send",
    "send_as_owner",
    "send_in_order",
    "send_subscription",
    "store_and_publish",
    "store_and_send",
];

enum Coverage {
    Rows(&'static [&'static str]),
    /// The account's own request or setting causes the stanza.
    OwnAccount,
    Other(&'static str),
}
use Coverage::{Other, OwnAccount, Rows};

#[rustfmt::skip]
const CALL_SITES: &[(&str, usize, Coverage)] = &[
    ("announcements.rs", 1, Other("an administrator's text, from the user's own server")),
    ("block_lists/subscriber.rs", 1, Other("a request to a list's service")),
    ("groups/broadcast/delivery.rs", 3, Rows(&["broadcast to all who are online"])),
    ("groups/broadcast/mod.rs", 1, OwnAccount),
    ("groups/service/other_domains.rs", 2, Rows(&["contact request", "presence broadcast"])),
    ("groups/service/rename.rs", 1, Other("an administrator's change, without text")),
    ("xep0045_muc/mucsub/catch_up/config_changes.rs", 1, Other("a notice without text, which `may_receive` checks")),
    ("xep0045_muc/mucsub/catch_up/cursor.rs", 2, Rows(&["missed post in a subscribed room"])),
    ("xep0045_muc/mucsub/consent.rs", 1, Rows(&[
        "subscription of a stranger to a room",
        "subscription of a contact to a room",
    ])),
    ("xep0045_muc/mucsub/delivery.rs", 3, Rows(&["post in a subscribed room", "post in another host's room"])),
    ("xep0045_muc/mucsub/requests.rs", 1, OwnAccount),
    ("xep0045_muc/service/commands.rs", 1, Other("passes a request on to a room")),
    ("xep0045_muc/service/effects.rs", 3, Rows(&[
        "invitation",
        "membership",
        "decline",
        "post in a joined room",
        "private message to an occupant",
        "private message to a subscriber",
        "request to an occupant",
        "request for voice",
    ])),
    ("xep0045_muc/service/loading.rs", 1, Other("repeats a room's stanzas after a leader change")),
    ("xep0060_pubsub/notifications.rs", 4, Rows(&[
        "event of a node",
        "stored event of a node",
        "last item of a node",
        "request to subscribe to a node",
        "request to subscribe to a personal node",
    ])),
    ("xep0060_pubsub/service.rs", 2, Other("passes a request on to a node")),
    ("xep0060_pubsub/subscriptions.rs", 1, Rows(&[
        "subscription to a node",
        "subscription to a personal node",
        "ownership of a node",
    ])),
    ("xep0092_version.rs", 1, Other("the server's own query")),
    ("xep0115_caps/mod.rs", 1, Other("the server's own query")),
    ("xep0115_caps/remote.rs", 1, Other("the server's own query")),
    ("xep0160_offline/retrieval.rs", 2, OwnAccount),
    ("xep0163_pep/mod.rs", 2, Rows(&["personal event"])),
    ("xep0191_blocking.rs", 1, OwnAccount),
    ("xep0191_blocking/privacy/requests.rs", 1, OwnAccount),
    ("xep0280_carbons.rs", 1, Other("a copy of an admitted message, which `session_may_receive` checks")),
    ("xep0313_archive/pages.rs", 2, OwnAccount),
    ("xep0355_delegation.rs", 1, Other("a request to a component")),
    ("xep0356_privilege.rs", 5, Other("the operator lets a component act as the user, whose guards then apply")),
    ("xep0357_push/third_party.rs", 1, Rows(&["chat message", "post in a subscribed room"])),
    ("xep0363_upload/plain.rs", 1, OwnAccount),
    ("xep0377_spam_reports/mod.rs", 1, Other("the server's notice to addresses that an administrator has chosen")),
    ("xep0401_invitations/mod.rs", 2, Other("both users have asked to become contacts")),
    ("xep0430_inbox/query.rs", 1, OwnAccount),
];

/// Counts the sending calls in each source file below `directory`, except for tests.
fn count_calls(root: &Path, directory: &Path, counts: &mut BTreeMap<String, usize>) {
    for entry in std::fs::read_dir(directory).expect("the sources") {
        let path = entry.expect("an entry").path();
        let name = path.strip_prefix(root).expect("below the root").to_string_lossy().into_owned();
        if name.contains("tests") || name == "contact_table" {
            continue;
        }
        if path.is_dir() {
            count_calls(root, &path, counts);
        } else if name.ends_with(".rs") {
            let source: String = std::fs::read_to_string(&path).expect("a source file").split_whitespace().collect();
            let count = SENDING_METHODS.iter().map(|it| source.matches(&format!("context.{it}(")).count()).sum();
            if count > 0 {
                counts.insert(name, count);
            }
        }
    }
}

#[test]
fn every_call_that_sends_a_stanza_has_a_row_or_a_reason() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut found = BTreeMap::new();
    count_calls(&root, &root, &mut found);
    let listed = BTreeMap::from_iter(CALL_SITES.iter().map(|(file, count, _)| ((*file).to_owned(), *count)));
    let differing = Vec::from_iter(found.keys().chain(listed.keys()).filter(|it| found.get(*it) != listed.get(*it)));
    assert!(
        differing.is_empty(),
        "add a row for each new way to reach a user, and update the entries of {differing:?}"
    );

    let names = Vec::from_iter(paths().iter().map(|it| it.name));
    for (file, _, coverage) in CALL_SITES {
        match coverage {
            Rows(rows) => assert!(rows.iter().all(|row| names.contains(row)), "{file} names an unknown row"),
            Other(reason) => assert!(!reason.is_empty(), "{file}"),
            OwnAccount => {}
        }
    }
}
