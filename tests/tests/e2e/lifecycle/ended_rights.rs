//! The table's column for the end of a right: what a setting or a group has put in place ends with it, and a user
//! cannot shed or change what an administrator has decided.

use std::collections::BTreeSet;

use tokio::process::Command;
use vesta_client::xmpp::ns;
use vesta_client::xmpp::sasl::Mechanism;
use vesta_tests::deployment::{DOMAIN, Options, PASSWORD};
use vesta_tests::player::TestClient;

use super::scene::{publish, pubsub};
use super::sources::granting_keys;
use crate::fixtures::{open_tls_stream, run_ctl, to_xml};
use crate::identity::site::{ROOM, Site, User, assert_shows};
use crate::web::account::Browser;

const ANN: &str = "ann@vesta.example";
const OPEN_ROOM: &str = "lobby@rooms.vesta.example";
const PUBSUB: &str = "pubsub.vesta.example";
const REMOVE: &str = "<query xmlns='jabber:iq:register'><remove/></query>";

/// The settings whose right leaves something behind. Each has a test below.
const TESTED_SETTINGS: [&str; 4] = [
    "modules.access_lists.allowed",
    "modules.invitations.administrators",
    "modules.muc.administrators",
    "modules.pubsub.administrators",
];

/// The other settings, by the beginning of their keys, with the reason why they need no test.
const UNTESTED_SETTINGS: [(&str, &str); 4] = [
    ("modules.broadcast.senders", "it is looked up for each broadcast"),
    ("modules.contact_addresses.", "it is looked up for each discovery request"),
    ("modules.muc.creators", "a room's creator owns it by an affiliation, which is meant to last"),
    ("modules.spam_reports.notify", "it is looked up for each report"),
];

#[test]
fn every_granting_setting_is_tested_or_excluded() {
    let is_excluded = |key: &String| UNTESTED_SETTINGS.iter().any(|(start, _)| key.starts_with(start));
    let keys = BTreeSet::from_iter(granting_keys().into_iter().filter(|key| !is_excluded(key)));
    assert_eq!(keys, TESTED_SETTINGS.map(str::to_owned).into());
}

async fn create_open_room(site: &Site) {
    site.ctl(&format!("room create {OPEN_ROOM} --owner owner@{DOMAIN}")).await;
}

#[tokio::test]
async fn former_administrator_leaves_closed_rooms_and_moderates_no_open_one() {
    let site = Site::start().await;
    create_open_room(&site).await;
    let [mut ben] = site.occupants(ROOM, ["ben"]).await;
    let mut ann = site.register("ann").await;
    site.ctl(&format!("setting set modules.muc.administrators {ANN}")).await;
    ann.join(ROOM, "ann").await;
    ann.subscribe(ROOM, "nick='ann'").await;
    ann.join(OPEN_ROOM, "ann").await;
    ben.write(ROOM, "before").await;
    assert_shows(&ann.news().await, &["before"], &[]);

    site.ctl("setting reset modules.muc.administrators").await;
    ben.write(ROOM, "after").await;
    let news = ann.news().await + &ann.archive(ROOM).await + &ann.inbox().await;
    assert_shows(&news, &[], &["after"]);
    assert!(news.contains("code='321'"), "{news}");
    let occupants = site.ctl(&format!("room occupants {OPEN_ROOM}")).await;
    assert!(occupants.contains("participant"), "{occupants}");
}

/// What can be the first thing that happens in a room after a change of its administrators.
#[derive(Clone, Copy, Debug)]
enum FirstEvent {
    Message,
    Subject,
    Presence,
    Affiliation,
    GroupChange,
    OwnArchiveQuery,
    OwnMemberQuery,
    OwnInboxQuery,
}

#[tokio::test]
async fn former_administrator_sees_nothing_of_a_closed_rooms_first_event() {
    use FirstEvent::{
        Affiliation, GroupChange, Message, OwnArchiveQuery, OwnInboxQuery, OwnMemberQuery, Presence, Subject,
    };

    let site = Site::start().await;
    let [mut ben] = site.occupants(ROOM, ["ben"]).await;
    let mut ann = site.register("ann").await;
    let newcomer = site.register("secret").await.jid;
    site.ctl(&format!("group create {DOMAIN} Board")).await;
    site.ctl(&format!("room group-affiliation {ROOM} Board member")).await;
    let members = format!("<query xmlns='{}#admin'><item affiliation='member'/></query>", ns::MUC);
    // The events that leave the word in the room's state come last.
    for event in [OwnInboxQuery, Presence, GroupChange, Affiliation, OwnMemberQuery, Message, OwnArchiveQuery, Subject]
    {
        site.ctl(&format!("setting set modules.muc.administrators {ANN}")).await;
        ann.join(ROOM, "ann").await;
        assert!(ann.news().await.contains("code='110'"), "{event:?}");
        site.ctl("setting reset modules.muc.administrators").await;

        let mut seen = String::new();
        match event {
            Message => ben.write(ROOM, "secret").await,
            Subject => ben.message("groupchat", ROOM, "subject", "<subject>secret</subject>").await,
            Presence => ben.send(&format!("<presence to='{ROOM}/ben'><status>secret</status></presence>")).await,
            Affiliation => _ = site.ctl(&format!("room affiliation {ROOM} secret@other.{DOMAIN} member")).await,
            GroupChange => _ = site.ctl(&format!("group add {DOMAIN} Board {newcomer}")).await,
            OwnArchiveQuery => seen = ann.archive(ROOM).await,
            OwnMemberQuery => seen = ann.request("get", ROOM, &members).await,
            OwnInboxQuery => seen = ann.inbox().await,
        }
        seen += &ann.news().await;
        assert!(seen.contains("code='321'") && !seen.contains("secret"), "{event:?}: {seen}");
    }
}

#[tokio::test]
async fn user_who_is_no_longer_allowed_leaves_the_rooms() {
    let site = Site::start().await;
    let [mut ben, mut ann] = site.occupants(ROOM, ["ben", "ann@other.vesta.example"]).await;
    site.ctl(&format!("setting set modules.access_lists.allowed partner.example --domain {DOMAIN}")).await;
    ben.write(ROOM, "after").await;
    assert_shows(&ann.request("get", "", "<ping xmlns='urn:xmpp:ping'/>").await, &[], &["after"]);
    assert!(!site.ctl(&format!("room occupants {ROOM}")).await.contains(&ann.jid));
}

#[tokio::test]
async fn former_administrator_gets_no_items_of_closed_nodes() {
    let site = Site::start().await;
    let mut ann = site.register("ann").await;
    let mut ben = site.register("ben").await;
    site.ctl(&format!("setting set modules.pubsub.administrators {ANN}")).await;
    for model in ["authorize", "whitelist", "presence", "roster", "open"] {
        site.ctl(&format!("pubsub create {PUBSUB} {model} --access-model {model}")).await;
        site.ctl(&format!("pubsub affiliation {PUBSUB} {model} {} publisher", ben.jid)).await;
        ann.request("set", PUBSUB, &pubsub(&format!("<subscribe node='{model}' jid='{ANN}'/>"))).await;
    }
    let closed = ["authorize", "whitelist", "presence", "roster"];
    let mut read_nodes = async || {
        let mut xml = String::new();
        for node in closed.into_iter().chain(["open"]) {
            ben.request("set", PUBSUB, &publish(node, "1", &format!("<note xmlns='urn:example'>{node}</note>"))).await;
            xml += &ann.request("get", PUBSUB, &pubsub(&format!("<items node='{node}'/>"))).await;
        }
        xml
    };
    assert_shows(&read_nodes().await, &closed, &[]);
    site.ctl("setting reset modules.pubsub.administrators").await;
    assert_shows(&read_nodes().await, &["open"], &closed);
}

#[tokio::test]
async fn invitation_of_a_former_administrator_registers_nobody() {
    let site = Site::start_with(Options::with_overrides("modules.invitations.accounts = 'administrators'")).await;
    let mut ann = site.register("ann").await;
    site.ctl(&format!("setting set modules.invitations.administrators {ANN}")).await;
    let command = format!("<command xmlns='{}' node='urn:xmpp:invite#invite'/>", ns::COMMANDS);
    let answer = ann.request("set", DOMAIN, &command).await;
    let token = answer.split("preauth=").nth(1).and_then(|rest| rest.split(';').next()).expect("a token");
    let is_accepted = async || {
        let (mut client, _) = open_tls_stream(site.server.endpoints.client_config(ANN, 0)).await;
        let answer = client.send_iq("type='set'", &format!("<preauth xmlns='{}' token='{token}'/>", ns::PREAUTH)).await;
        answer.attribute("type") == Some("result")
    };
    assert!(is_accepted().await);
    site.ctl("setting reset modules.invitations.administrators").await;
    assert!(!is_accepted().await);
}

/// Bans Ann from the open room through a group.
async fn ban_by_group(site: &Site) {
    create_open_room(site).await;
    site.ctl(&format!("group create {DOMAIN} Banned")).await;
    site.ctl(&format!("group add {DOMAIN} Banned {ANN}")).await;
    site.ctl(&format!("room group-affiliation {OPEN_ROOM} Banned outcast")).await;
}

async fn is_banned(user: &mut User) -> bool {
    user.join(OPEN_ROOM, "ann").await;
    user.request("get", OPEN_ROOM, &format!("<query xmlns='{}'/>", ns::DISCO_INFO)).await.contains("<forbidden")
}

#[tokio::test]
async fn ban_of_a_group_outlives_the_account_and_ends_with_the_membership() {
    let site = Site::start().await;
    let mut ann = site.register("ann").await;
    ban_by_group(&site).await;
    site.rename(&mut ann, "anna").await;
    assert!(is_banned(&mut ann).await);
    site.ctl(&format!("group remove {DOMAIN} Banned {}", ann.jid)).await;
    assert!(!is_banned(&mut ann).await);

    let mut ann = site.register("ann").await;
    assert!(!is_banned(&mut ann).await);
    site.ctl(&format!("group add {DOMAIN} Banned {ANN}")).await;
    assert!(ann.request("set", DOMAIN, REMOVE).await.contains("type='result'"));
    assert!(is_banned(&mut site.register("ann").await).await);
}

#[tokio::test]
async fn member_of_a_group_that_a_rule_restricts_cannot_delete_the_account() {
    let (server, mut browser) = Browser::with_server("modules.registration.enabled = true").await;
    let access = &server.endpoints;
    access.add_user(ANN).await;
    for command in [
        format!("group create {DOMAIN} Muted"),
        format!("group add {DOMAIN} Muted {ANN}"),
        format!("group create {DOMAIN} Everybody --all-accounts"),
        format!("rule add everybody reject --pattern word --senders group:Everybody@{DOMAIN}"),
        format!("rule add trusted allow --senders group:Muted@{DOMAIN}"),
    ] {
        run_ctl(access, &command).await;
    }
    let mut ann = TestClient::new_online("ann", access.client_config(ANN, 0)).await;
    assert_eq!(browser.post("login", &format!("account=ann&password={PASSWORD}")).await.status(), 303);
    let deletion = "delete&understood=1";
    for action in ["reject", "drop", "mask", "report"] {
        for field in ["senders", "recipients"] {
            run_ctl(access, &format!("rule add muted {action} --pattern word --{field} group:Muted@{DOMAIN}")).await;
            let answer = to_xml(&ann.send_iq("type='set'", REMOVE).await);
            assert!(answer.contains("<not-allowed"), "{action} {field}: {answer}");
            assert!(browser.text("data").await.contains("Ask an administrator"), "{action} {field}");
            assert_eq!(browser.submit("data", deletion).await.status(), 403, "{action} {field}");
            run_ctl(access, "rule remove muted").await;
        }
    }
    assert_eq!(browser.submit("data", deletion).await.status(), 303);
}

#[tokio::test]
async fn user_of_an_app_cannot_delete_the_account() {
    const KEY: &str = "the key of the app, of at least 32 bytes";
    const SIGN: &str = "import base64, hmac, json, sys, time\n\
        encode = lambda data: base64.urlsafe_b64encode(data).decode().rstrip('=')\n\
        claims = {'sub': 'ann', 'aud': sys.argv[2], 'exp': int(time.time()) + 300}\n\
        text = '.'.join(encode(json.dumps(part).encode()) for part in [{'alg': 'HS256'}, claims])\n\
        print(text + '.' + encode(hmac.digest(sys.argv[1].encode(), text.encode(), 'sha256')), end='')";
    let settings = format!("[authentication]\nproviders = ['jwt', 'internal']\njwt.secret = '{KEY}'");
    let site = Site::start_with(Options::with_overrides(&settings)).await;
    let token = Command::new("python3").args(["-c", SIGN, KEY, DOMAIN]).output().await.expect("Python is installed");
    let token = String::from_utf8(token.stdout).expect("text");
    let mut config = site.server.endpoints.client_config(ANN, 0);
    config.password = token.as_str().into();
    config.mechanisms = vec![Mechanism::Plain];
    let mut ann = TestClient::new_logged_in("ann", config).await;
    let answer = to_xml(&ann.send_iq("type='set'", REMOVE).await);
    assert!(answer.contains("<not-allowed"), "{answer}");
}

#[tokio::test]
async fn only_an_administrator_changes_the_name_in_rosters() {
    let (server, mut browser) = Browser::with_server("").await;
    let access = &server.endpoints;
    let ben = format!("ben@{DOMAIN}");
    access.add_user(ANN).await;
    access.add_user(&ben).await;
    for command in [
        format!("user update {ANN} --name Ann"),
        format!("group create {DOMAIN} Staff"),
        format!("group add {DOMAIN} Staff {ANN} {ben}"),
    ] {
        run_ctl(access, &command).await;
    }
    let mut ben = TestClient::new_online("ben", access.client_config(&ben, 0)).await;
    let mut assert_name = async |name: &str| {
        let roster = to_xml(&ben.send_iq("type='get'", "<query xmlns='jabber:iq:roster'/>").await);
        assert!(roster.contains(&format!("name='{name}'")), "{roster}");
    };
    assert_eq!(browser.post("login", &format!("account=ann&password={PASSWORD}")).await.status(), 303);
    assert_eq!(browser.submit("", "profile&name=Director").await.status(), 303);
    assert_name("Ann").await;
    let card = run_ctl(access, &format!("user vcard {ANN}")).await;
    assert!(card.contains("Director") && !card.contains("account-page"), "{card}");

    run_ctl(access, &format!("user update {ANN} --email ann@mail.example")).await;
    assert_name("Ann").await;
    run_ctl(access, &format!("user update {ANN} --name Anna")).await;
    assert_name("Anna").await;
}
