//! Tests of the publish-subscribe service.

use vesta_engine::engine::AdminCommand;
use vesta_engine::testing::{Actor, World};
use vesta_xmpp::ns;

use super::access::{self, Access, AccessModel, Affiliation, WriteAccess};
use crate::transcript::{
    assert_iq_response, assert_receives, form_xml, online_users, send_iq, take_received_xml, text_between, world,
};

const SERVICE: &str = "pubsub.example.com";
const IQ_RESULT_PATTERN: &str = "'result'";

/// Wraps a request in `<pubsub/>`. The prefix `owner:` selects the `pubsub#owner` namespace.
fn wrap_in_pubsub(request: &str) -> String {
    let (namespace, request) =
        request.strip_prefix("owner:").map_or((ns::PUBSUB, request), |rest| (ns::PUBSUB_OWNER, rest));
    format!("<pubsub xmlns='{namespace}'>{request}</pubsub>")
}

#[track_caller]
fn assert_iq_set_response(actor: &Actor<'_>, request: &str, pattern: &str) -> String {
    assert_iq_response(actor, "set", SERVICE, &wrap_in_pubsub(request), pattern)
}

#[track_caller]
fn assert_iq_get_response(actor: &Actor<'_>, request: &str, pattern: &str) -> String {
    assert_iq_response(actor, "get", SERVICE, &wrap_in_pubsub(request), pattern)
}

fn create_xml(node: &str, options: &str) -> String {
    format!("<create node='{node}'/><configure>{}</configure>", form_xml("pubsub#", options))
}

fn publish_xml(id: &str) -> String {
    format!("<publish node='n'><item id='{id}'><entry xmlns='urn:example'>text-{id}</entry></item></publish>")
}

fn subscribe_xml(name: &str) -> String {
    format!("<subscribe node='n' jid='{name}@example.com'/>")
}

fn affiliation_xml(name: &str, affiliation: &str) -> String {
    format!(
        "owner:<affiliations node='n'><affiliation jid='{name}@example.com' affiliation='{affiliation}'/></affiliations>"
    )
}

/// Creates the node `n`, and returns its owner Juliet and the unaffiliated user Romeo.
fn set_up_node<'w>(world: &'w World, options: &str) -> [Actor<'w>; 2] {
    let pair = online_users(world, ["juliet", "romeo"]);
    assert_iq_set_response(&pair[0], &create_xml("n", options), IQ_RESULT_PATTERN);
    pair
}

#[test]
fn reading_rules_match_the_specification_row_by_row() {
    use Access::{Closed, Forbidden, Granted, NeedsApproval, NeedsPresenceSubscription, NeedsRosterGroup};
    let models =
        [AccessModel::Open, AccessModel::Presence, AccessModel::Roster, AccessModel::Authorize, AccessModel::Whitelist];
    for (affiliation, if_unqualified, if_qualified) in [
        (Affiliation::Owner, [Granted; 5], [Granted; 5]),
        (Affiliation::Publisher, [Granted; 5], [Granted; 5]),
        (Affiliation::Member, [Granted; 5], [Granted; 5]),
        (Affiliation::PublishOnly, [Forbidden; 5], [Forbidden; 5]),
        (Affiliation::Outcast, [Forbidden; 5], [Forbidden; 5]),
        (
            Affiliation::None,
            [Granted, NeedsPresenceSubscription, NeedsRosterGroup, NeedsApproval, Closed],
            [Granted, Granted, Granted, Granted, Closed],
        ),
    ] {
        assert_eq!(
            [false, true].map(|qualifies| models.map(|model| access::read_access(affiliation, model, qualifies))),
            [if_unqualified, if_qualified],
            "{affiliation:?}"
        );
    }
}

#[test]
fn writing_rules_match_the_specification_row_by_row() {
    use WriteAccess::{AllItems, Nothing, OwnItems};
    let cases = [("publishers", true), ("subscribers", false), ("subscribers", true), ("open", false)];
    for (affiliation, expected) in [
        (Affiliation::Owner, [AllItems; 4]),
        (Affiliation::Publisher, [AllItems; 4]),
        (Affiliation::PublishOnly, [OwnItems; 4]),
        (Affiliation::Member, [Nothing, Nothing, OwnItems, OwnItems]),
        (Affiliation::None, [Nothing, Nothing, OwnItems, OwnItems]),
        (Affiliation::Outcast, [Nothing; 4]),
    ] {
        assert_eq!(
            cases.map(|(model, is_subscribed)| access::write_access(affiliation, model, is_subscribed)),
            expected,
            "{affiliation:?}"
        );
    }
}

#[test]
fn subscriber_is_notified_of_every_node_event_until_deletion() {
    let world = world("");
    let [juliet, romeo] = set_up_node(&world, "notify_config=1");
    assert_iq_set_response(&juliet, &publish_xml("1"), "result id='1'");
    send_iq(&romeo, "set", SERVICE, &wrap_in_pubsub(&subscribe_xml("romeo")));
    assert_receives(&romeo, &["'subscribed'", "headline from='pubsub.example.com' text-1 <delay"]);
    world.forget_caches();
    let configure = format!("owner:<configure node='n'>{}</configure>", form_xml("pubsub#", "deliver_payloads=0"));
    for (request, event) in [
        (publish_xml("2"), "to='romeo@example.com' text-2 !<delay"),
        ("<retract node='n'><item id='1'/></retract>".into(), "<retract id='1'"),
        (configure, "<configuration"),
        (publish_xml("3"), "id='3' !text-3"),
        ("owner:<purge node='n'/>".into(), "<purge"),
        ("owner:<delete node='n'><redirect uri='xmpp:new'/></delete>".into(), "<delete xmpp:new"),
    ] {
        assert_iq_set_response(&juliet, &request, IQ_RESULT_PATTERN);
        assert_receives(&romeo, &[event]);
    }
    assert_iq_get_response(&romeo, "<items node='n'/>", "item-not-found");
    assert_iq_set_response(&juliet, &create_xml("n", ""), IQ_RESULT_PATTERN);
    assert_iq_get_response(&romeo, "<subscriptions/>", "result !'n'");
}

#[test]
fn each_access_model_admits_only_qualifying_users() {
    let world = world("");
    world.befriend("juliet@example.com", "nurse@example.com");
    let [juliet, romeo, nurse] = online_users(&world, ["juliet", "romeo", "nurse"]);
    let payload = "<query xmlns='jabber:iq:roster'><item jid='nurse@example.com'><group>Home</group></item></query>";
    send_iq(&juliet, "set", "", payload);
    world.forget_received();
    for (options, for_stranger, for_contact) in [
        ("access_model=open", IQ_RESULT_PATTERN, IQ_RESULT_PATTERN),
        ("access_model=presence", "presence-subscription-required", IQ_RESULT_PATTERN),
        ("access_model=roster roster_groups_allowed=Home", "not-in-roster-group", IQ_RESULT_PATTERN),
        ("access_model=roster roster_groups_allowed=Work", "not-in-roster-group", "not-in-roster-group"),
        ("access_model=whitelist", "closed-node", "closed-node"),
    ] {
        assert_iq_set_response(&juliet, &create_xml("n", options), IQ_RESULT_PATTERN);
        for (actor, name, expected) in [(&romeo, "romeo", for_stranger), (&nurse, "nurse", for_contact)] {
            assert_iq_get_response(actor, "<items node='n'/>", expected);
            assert_iq_set_response(actor, &subscribe_xml(name), expected);
        }
        assert_iq_set_response(&juliet, "owner:<delete node='n'/>", IQ_RESULT_PATTERN);
        world.forget_received();
    }
}

#[test]
fn owner_approves_a_pending_subscription() {
    let world = world("");
    let [juliet, romeo] = set_up_node(&world, "access_model=authorize");
    assert_iq_set_response(&romeo, &subscribe_xml("romeo"), "'pending'");
    assert_receives(&juliet, &["subscribe_authorization romeo@example.com"]);
    assert_iq_set_response(&romeo, &subscribe_xml("romeo"), "pending-subscription");
    assert_iq_set_response(&juliet, &publish_xml("1"), IQ_RESULT_PATTERN);
    assert_iq_get_response(&romeo, "<items node='n'/>", "not-subscribed");
    let fields = "FORM_TYPE=http://jabber.org/protocol/pubsub#subscribe_authorization pubsub#node=n pubsub#subscriber_jid=romeo@example.com pubsub#allow=true";
    let approval = format!("<message to='{SERVICE}'>{}</message>", form_xml("", fields));
    romeo.sends(&approval);
    assert_receives(&romeo, &["forbidden"]);
    juliet.sends(&approval);
    assert_receives(&romeo, &["'subscribed'", "text-1"]);
}

#[test]
fn subscriber_who_loses_access_is_no_longer_notified() {
    let world = world("");
    let [juliet, romeo] = set_up_node(&world, "access_model=whitelist");
    assert_iq_set_response(&juliet, &affiliation_xml("romeo", "member"), IQ_RESULT_PATTERN);
    assert_iq_set_response(&romeo, &subscribe_xml("romeo"), IQ_RESULT_PATTERN);
    assert_iq_get_response(&romeo, "<affiliations/>", "'n' 'member'");
    assert_iq_set_response(&juliet, &affiliation_xml("romeo", "none"), IQ_RESULT_PATTERN);
    assert_iq_set_response(&juliet, &publish_xml("1"), IQ_RESULT_PATTERN);
    romeo.receives_nothing();
    assert_iq_set_response(&juliet, &affiliation_xml("romeo", "outcast"), IQ_RESULT_PATTERN);
    assert_iq_set_response(&romeo, &subscribe_xml("romeo"), "forbidden");
    assert_iq_set_response(&juliet, &affiliation_xml("juliet", "none"), "not-acceptable");
    assert_iq_get_response(&juliet, "owner:<affiliations node='n'/>", "'owner' 'outcast'");
}

#[test]
fn open_publish_model_forbids_changing_other_publishers_items() {
    let world = world("");
    let [juliet, romeo] = set_up_node(&world, "publish_model=open");
    assert_iq_set_response(&juliet, &publish_xml("hers"), IQ_RESULT_PATTERN);
    assert_iq_set_response(&romeo, &publish_xml("his"), IQ_RESULT_PATTERN);
    for request in [&publish_xml("hers"), "<retract node='n'><item id='hers'/></retract>", "owner:<purge node='n'/>"] {
        assert_iq_set_response(&romeo, request, "forbidden");
    }
    assert_iq_set_response(&romeo, "<retract node='n'><item id='his'/></retract>", IQ_RESULT_PATTERN);
}

#[test]
fn newest_items_are_kept_and_paged() {
    let world = world("");
    let [juliet, _] = set_up_node(&world, "max_items=4 item_expire=60");
    for id in ["1", "2", "3", "4", "5", "2"] {
        assert_iq_set_response(&juliet, &publish_xml(id), IQ_RESULT_PATTERN);
    }
    world.forget_caches();
    let page = |set: &str| format!("<items node='n'/><set xmlns='{}'>{set}</set>", ns::RSM);
    assert_iq_get_response(&juliet, &page("<max>2</max>"), "text-3 text-4 !text-5 <last>4< <count>4<");
    assert_iq_get_response(&juliet, &page("<after>4</after>"), "text-5 text-2 !text-4");
    assert_iq_get_response(&juliet, &page("<max>1</max><before/>"), "text-2 !text-5");
    assert_iq_get_response(&juliet, &page("<after>1</after>"), "item-not-found");
    assert_iq_get_response(&juliet, "<items node='n' max_items='1'/>", "text-2 !text-5");
    assert_iq_get_response(&juliet, "<items node='n'><item id='3'/><item id='5'/></items>", "text-3 text-5 !text-4");
    world.advance(61_000);
    assert_iq_get_response(&juliet, "<items node='n'/>", "result !text-");
}

#[test]
fn subscription_options_mute_and_expire() {
    let world = world("");
    let [juliet, romeo] = set_up_node(&world, "send_last_published_item=on_sub_and_presence");
    let options = |pairs| format!("<options node='n' jid='romeo@example.com'>{}</options>", form_xml("pubsub#", pairs));
    assert_iq_set_response(&romeo, &subscribe_xml("romeo"), IQ_RESULT_PATTERN);
    assert_iq_set_response(&romeo, &options("deliver=0"), IQ_RESULT_PATTERN);
    assert_iq_set_response(&juliet, &publish_xml("1"), IQ_RESULT_PATTERN);
    assert_iq_set_response(&romeo, &options("deliver=perhaps"), "invalid-options");
    assert_iq_set_response(&romeo, &options("deliver=1"), IQ_RESULT_PATTERN);
    romeo.sends(&format!("<presence to='{SERVICE}'/>"));
    assert_receives(&romeo, &["text-1"]);
    assert_iq_set_response(&romeo, &options("expire=1970-01-01T00:00:00Z"), IQ_RESULT_PATTERN);
    assert_iq_set_response(&juliet, &publish_xml("2"), IQ_RESULT_PATTERN);
    assert_iq_get_response(&romeo, "<subscriptions/>", "result !'n'");
}

#[test]
fn malformed_requests_get_their_errors_and_change_nothing() {
    let world = world("");
    let [juliet, romeo] = set_up_node(&world, "max_payload_size=100");
    let item = |content: &str| format!("<publish node='n'><item>{content}</item></publish>");
    let with_options =
        |pairs| format!("{}<publish-options>{}</publish-options>", publish_xml("1"), form_xml("pubsub#", pairs));
    for (request, expected) in [
        (String::new(), "bad-request"),
        ("<publish/>".into(), "nodeid-required"),
        ("<publish node='n'/>".into(), "item-required"),
        (item(""), "payload-required"),
        (item("<a xmlns='x'/><b xmlns='x'/>"), "invalid-payload"),
        (item(&format!("<a xmlns='x'>{}</a>", "x".repeat(100))), "payload-too-big"),
        (with_options("access_model=whitelist"), "precondition-not-met"),
        (with_options("unknown=1"), "precondition-not-met"),
        (create_xml("n", ""), "conflict"),
        (create_xml("m", "max_items=-1"), "not-acceptable"),
        (create_xml("m", "max_items=10001"), "not-acceptable 10000"),
        (create_xml("m", "node_type=collection"), "unsupported collections"),
        (subscribe_xml("romeo"), "invalid-jid"),
        ("<unsubscribe node='n' jid='juliet@example.com'/>".into(), "not-subscribed"),
        ("<retract node='n'/>".into(), "item-required"),
        ("<retract node='n'><item id='x'/></retract>".into(), "item-not-found"),
        ("owner:<delete node='m'/>".into(), "item-not-found"),
        (affiliation_xml("romeo", "king"), "bad-request"),
    ] {
        assert_iq_set_response(&juliet, &request, expected);
    }
    for request in [publish_xml("1"), "owner:<delete node='n'/>".into(), affiliation_xml("romeo", "owner")] {
        assert_iq_set_response(&romeo, &request, "forbidden");
    }
    assert_iq_get_response(&juliet, "<items node='n'/>", "result !id='1'");
    assert_iq_response(&juliet, "get", SERVICE, &format!("<query xmlns='{}'/>", ns::DISCO_ITEMS), "node='n' !node='m'");
}

#[test]
fn quota_errors_state_the_exceeded_limit() {
    let world = world(
        "[pubsub]\nnodes_max = 3\nsubscriptions_per_account = 1\nlimits = { nodes_per_account = 2, bytes_max = 150, subscribers_max = 2 }",
    );
    let [juliet, romeo] = set_up_node(&world, "");
    assert_iq_set_response(&juliet, &create_xml("o", ""), IQ_RESULT_PATTERN);
    assert_iq_set_response(&juliet, &create_xml("p", ""), "max-nodes-exceeded account");
    assert_iq_set_response(&juliet, &publish_xml("1"), IQ_RESULT_PATTERN);
    assert_iq_set_response(&juliet, &publish_xml("2"), "policy-violation 150");
    assert_iq_set_response(&juliet, &publish_xml("1"), IQ_RESULT_PATTERN);
    send_iq(&romeo, "set", SERVICE, &wrap_in_pubsub(&subscribe_xml("romeo")));
    assert_eq!(take_received_xml(&romeo).len(), 2);
    assert_iq_set_response(&romeo, "<subscribe node='o' jid='romeo@example.com'/>", "too-many-subscriptions");
    assert_iq_set_response(&romeo, &create_xml("q", ""), IQ_RESULT_PATTERN);
    let [nurse] = online_users(&world, ["nurse"]);
    assert_iq_set_response(&nurse, &subscribe_xml("nurse"), "too-many-subscriptions");
    assert_iq_set_response(&nurse, &create_xml("r", ""), "max-nodes-exceeded service");
}

#[test]
fn node_pages_include_own_closed_nodes_and_omit_bans() {
    let world = world("");
    let [juliet, romeo] = set_up_node(&world, "");
    for request in [create_xml("a", ""), create_xml("b", "access_model=whitelist"), affiliation_xml("romeo", "outcast")]
    {
        assert_iq_set_response(&juliet, &request, IQ_RESULT_PATTERN);
    }
    world.forget_received();
    for (user, position, expected) in [
        (&juliet, "<after>a</after>", "node='b' !node='a' !node='n'"),
        (&juliet, "<before>n</before>", "node='b' !node='a' !node='n'"),
        (&juliet, "<before/>", "node='n' !node='b'"),
        (&romeo, "<after>a</after>", "result !<item"),
    ] {
        let set = format!("<set xmlns='{}'><max>1</max>{position}</set>", ns::RSM);
        let query = format!("<query xmlns='{}'>{set}</query>", ns::DISCO_ITEMS);
        assert_iq_response(user, "get", SERVICE, &query, expected);
    }
}

#[test]
fn discovery_shows_public_nodes_and_their_items() {
    let world = world("");
    let [juliet, romeo] = set_up_node(&world, "title=News");
    assert_iq_set_response(&juliet, &create_xml("secret", "access_model=whitelist"), IQ_RESULT_PATTERN);
    assert_iq_set_response(&juliet, &publish_xml("1"), IQ_RESULT_PATTERN);
    let instant = assert_iq_set_response(&juliet, "<create/>", "<create node=");
    let query = |namespace, node: &str| format!("<query xmlns='{namespace}' node='{node}'/>");
    assert_iq_response(
        &romeo,
        "get",
        SERVICE,
        &query(ns::DISCO_ITEMS, ""),
        &format!("'News' !secret {}", text_between(&instant, "node='", '\'')),
    );
    assert_iq_response(&romeo, "get", SERVICE, &query(ns::DISCO_INFO, "n"), "'leaf' meta-data juliet@example.com");
    assert_iq_response(&romeo, "get", SERVICE, &query(ns::DISCO_ITEMS, "n"), "name='1'");
    assert_iq_response(&juliet, "get", SERVICE, &query(ns::DISCO_ITEMS, ""), "secret");
}

#[test]
fn repeated_publish_stores_one_item() {
    let world = world("");
    let [juliet, _] = set_up_node(&world, "");
    let request = format!("<iq type='set' id='p' to='{SERVICE}'>{}</iq>", wrap_in_pubsub(&publish_xml("1")));
    juliet.sends(&request);
    juliet.sends_again(&request);
    assert_receives(&juliet, &[IQ_RESULT_PATTERN, IQ_RESULT_PATTERN]);
    assert_eq!(assert_iq_get_response(&juliet, "<items node='n'/>", IQ_RESULT_PATTERN).matches("<entry").count(), 1);
}

#[test]
fn reregistered_account_does_not_inherit_node_rights() {
    let world = world("");
    let [juliet, romeo] = set_up_node(&world, "");
    assert_iq_set_response(&romeo, &create_xml("his", "access_model=whitelist"), IQ_RESULT_PATTERN);
    assert_iq_set_response(&romeo, &affiliation_xml("juliet", "owner").replace("'n'", "'his'"), IQ_RESULT_PATTERN);
    juliet.disconnects();
    world.administer("juliet@example.com", AdminCommand::Remove).unwrap();
    let [successor] = online_users(&world, ["juliet"]);
    assert_iq_get_response(&successor, "<items node='n'/>", "item-not-found");
    assert_iq_get_response(&successor, "<items node='his'/>", "closed-node");
}

#[test]
fn every_registered_option_is_a_valid_precondition() {
    let world = world("");
    let options = "notify_sub=1 presence_based_delivery=1 purge_offline=0 tempsub=false contact=a@b body_xslt=x dataform_xslt=y \
                   publish_node_full=reject collection=";
    let [juliet, _] = set_up_node(&world, options);
    assert_iq_set_response(
        &juliet,
        &format!("{}<publish-options>{}</publish-options>", publish_xml("1"), form_xml("pubsub#", options)),
        IQ_RESULT_PATTERN,
    );
    assert_iq_set_response(&juliet, &create_xml("m", "purge_offline=1"), "not-acceptable");
}

#[test]
fn owners_are_notified_of_subscriptions_with_notify_sub() {
    let world = world("");
    let [juliet, romeo] = set_up_node(&world, "notify_sub=1");
    assert_iq_set_response(&romeo, &subscribe_xml("romeo"), IQ_RESULT_PATTERN);
    assert_iq_set_response(&romeo, &subscribe_xml("romeo"), IQ_RESULT_PATTERN);
    assert_iq_set_response(&romeo, "<unsubscribe node='n' jid='romeo@example.com'/>", IQ_RESULT_PATTERN);
    assert_receives(&juliet, &["jid='romeo@example.com' subscription='subscribed'", "subscription='none'"]);
}

#[test]
fn a_full_node_rejects_or_retracts_as_configured() {
    for (action, answer, notifications) in
        [("reject", "node-full", &[][..]), ("retract-oldest", IQ_RESULT_PATTERN, &["<retract id='1'", "text-2"])]
    {
        let world = world("");
        let [juliet, romeo] = set_up_node(&world, &format!("max_items=1 publish_node_full={action}"));
        assert_iq_set_response(&romeo, &subscribe_xml("romeo"), IQ_RESULT_PATTERN);
        assert_iq_set_response(&juliet, &publish_xml("1"), IQ_RESULT_PATTERN);
        world.forget_received();
        assert_iq_set_response(&juliet, &publish_xml("2"), answer);
        assert_receives(&romeo, notifications);
    }
}

#[test]
fn subscriber_gets_the_last_item_at_login_whether_or_not_the_node_stores_it() {
    for persists in [0, 1] {
        let world = world("");
        let options = format!("persist_items={persists} send_last_published_item=on_sub_and_presence");
        let [juliet, romeo] = set_up_node(&world, &options);
        assert_iq_set_response(&juliet, &publish_xml("first"), IQ_RESULT_PATTERN);
        send_iq(&romeo, "set", SERVICE, &wrap_in_pubsub(&subscribe_xml("romeo")));
        assert_receives(&romeo, &[IQ_RESULT_PATTERN, "text-first"]);
        romeo.disconnects();
        assert_iq_set_response(&juliet, &publish_xml("second"), IQ_RESULT_PATTERN);

        let romeo = world.connect("romeo@example.com/later");
        romeo.sends("<presence/>");
        assert_receives(&romeo, &["<presence", "text-second"]);
        romeo.sends("<presence><show>away</show></presence>");
        assert_receives(&romeo, &["<presence"]);
    }
}
