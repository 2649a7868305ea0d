//! Tests that each MUC payload round-trips, and that malformed payloads are rejected.

use super::admin;
use super::join::{HistoryRequest, Join};
use super::owner::{self, Destroy};
use super::status::Status;
use super::user::{Invitation, User};
use super::{Actor, Affiliation, AffiliationVersions, Item, Role};
use crate::payload::PayloadError;
use crate::payload::data_form::{Form, FormKind};
use crate::payload::date_time::DateTime;
use crate::{Element, Jid, ns};

fn jid(text: &str) -> Jid {
    Jid::parse(text).expect("the test's JID")
}

#[test]
fn muc_user_payload_round_trips_through_xml() {
    let item = Item {
        affiliation: Some(Affiliation::Admin),
        role: Some(Role::None),
        jid: Some(jid("polonius@hamlet.lit/castle")),
        nick: Some("Polonius".into()),
        actor: Some(Actor { jid: None, nick: Some("Fluellen".into()) }),
        reason: Some("Avaunt, you cullion!".into()),
    };
    let invitation =
        Invitation { to: Some(jid("hecate@shakespeare.lit")), goes_on: Some("t1".into()), ..Invitation::default() };
    let user = User {
        items: vec![item],
        statuses: vec![Status::Kicked, Status::OwnPresence],
        destroy: Some(Destroy { alternate: Some(jid("coven@chat.shakespeare.lit")), ..Destroy::default() }),
        invitations: vec![invitation.clone()],
        decline: Some(invitation),
        password: Some("cauldronburn".into()),
        versions: Some(AffiliationVersions { since: Some("9pacabr2q1".into()), until: Some("ruz41312vw".into()) }),
    };
    assert_eq!(User::parse(&user.to_element()), Ok(user));
}

#[test]
fn join_with_history_request_round_trips() {
    let since = DateTime::parse("1970-01-01T00:00:00Z");
    let history = HistoryRequest { max_characters: Some(65_000), max_stanzas: Some(20), seconds: Some(180), since };
    let join = Join { password: Some("cauldronburn".into()), history, versions: Some(AffiliationVersions::default()) };
    assert_eq!(Join::parse(&join.to_element()), Ok(join));
    assert_eq!(Join::parse(&Join::default().to_element()), Ok(Join::default()));
    let malformed = Element::new(ns::MUC, "history").with("maxstanzas", "-1").with("since", "yesterday");
    let join = Join::parse(&Element::new(ns::MUC, "x").with_child(malformed));
    assert_eq!(join, Ok(Join::default()), "a malformed history limit must not prevent the join");
}

#[test]
fn admin_and_owner_queries_round_trip() {
    let item =
        Item { affiliation: Some(Affiliation::Outcast), jid: Some(jid("earl@shakespeare.lit")), ..Item::default() };
    let query = admin::Query { items: vec![item] };
    assert_eq!(admin::Query::parse(&query.to_element()), Ok(query));
    let destroy = Destroy { reason: Some("Macbeth doth come.".into()), password: Some("x".into()), alternate: None };
    let form = Form::new(FormKind::Cancel);
    for query in [owner::Query::Configure(None), owner::Query::Configure(Some(form)), owner::Query::Destroy(destroy)] {
        assert_eq!(owner::Query::parse(&query.to_element()), Ok(query));
    }
}

#[test]
fn unknown_affiliations_roles_and_status_codes_are_rejected_or_ignored() {
    let item = |name, value| Element::new(ns::MUC_ADMIN, "item").with(name, value);
    assert_eq!(Item::parse(&item("affiliation", "king")), Err(PayloadError::Invalid("affiliation")));
    assert_eq!(Item::parse(&item("role", "fool")), Err(PayloadError::Invalid("role")));
    assert!(matches!(Item::parse(&item("jid", "@")), Err(PayloadError::Address(_))));
    let status = Element::new(ns::MUC_USER, "status").with("code", "999");
    assert_eq!(User::parse(&Element::new(ns::MUC_USER, "x").with_child(status)), Ok(User::default()));
    for status in Status::ALL {
        assert_eq!(Status::from_code(&status.code().to_string()), Some(*status));
    }
}
