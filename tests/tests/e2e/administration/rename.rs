//! Tests renaming a user. The tests for uploads and remote contacts are in `web` and `federation`.

use futures_util::future::join_all;
use serde_json::json;
use vesta_client::xmpp::ns;
use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, SingleServer};
use vesta_tests::player::{TestClient, subscribe};
use vesta_tests::postgres;

use super::{ApiClient, server_options};
use crate::fixtures::{account_jid, new_user, run_ctl, to_xml, wait_for_text, wait_until};

const OLD: &str = "ann@vesta.example";
const NEW: &str = "anna@vesta.example";
const BEN: &str = "ben@vesta.example";
const CAT: &str = "cat@vesta.example";
const DEN: &str = "den@rooms.vesta.example";
const HALL: &str = "hall@rooms.vesta.example";
const PUBSUB: &str = "pubsub.vesta.example";
const ROSTER: &str = "<query xmlns='jabber:iq:roster'/>";
const BOOKMARKS: &str = "<items node='urn:xmpp:bookmarks:1'/>";
const BLOCK_LIST: &str = "<blocklist xmlns='urn:xmpp:blocking'/>";

/// Sends a request, and returns the XML of the messages before its response, and of the response. An empty `to` is the
/// sender's account.
async fn request(client: &mut TestClient, kind: &str, to: &str, payload: &str) -> String {
    client.ping().await;
    let to = if to.is_empty() { String::new() } else { format!("to='{to}'") };
    let mut xml = String::new();
    client.send(&format!("<iq type='{kind}' id='request' {to}>{payload}</iq>")).await;
    loop {
        let stanza = client.receive_element().await;
        if stanza.attribute("id") == Some("request") {
            return xml + &String::from_iter(stanza.children().map(to_xml));
        }
        xml.extend(stanza.child(ns::ARCHIVE, "result").map(to_xml));
    }
}

async fn set(client: &mut TestClient, to: &str, payload: &str) -> String {
    let xml = request(client, "set", to, payload).await;
    assert!(!xml.contains("<error"), "{payload}: {xml}");
    xml
}

fn pubsub(action: &str) -> String {
    format!("<pubsub xmlns='{}'>{action}</pubsub>", ns::PUBSUB)
}

fn form(field: &str, value: &str) -> String {
    format!("<x xmlns='jabber:x:data' type='submit'><field var='{field}'><value>{value}</value></field></x>")
}

fn archive_query(field: &str, value: &str) -> String {
    let kind = "<field var='FORM_TYPE' type='hidden'><value>urn:xmpp:mam:2</value></field><field";
    format!("<query xmlns='urn:xmpp:mam:2'>{}</query>", form(field, value).replace("<field", kind))
}

fn hat_command(name: &str, fields: [(&str, &str); 2]) -> String {
    let fields = fields.map(|(name, value)| format!("<field var='{name}'><value>{value}</value></field>")).concat();
    format!(
        "<command xmlns='http://jabber.org/protocol/commands' node='urn:xmpp:hats:commands:{name}' action='complete'>\
         <x xmlns='jabber:x:data' type='submit'>{fields}</x></command>"
    )
}

fn block(jid: &str) -> String {
    format!("<block xmlns='urn:xmpp:blocking'><item jid='{jid}'/></block>")
}

async fn chat(client: &mut TestClient, to: &str, body: &str) {
    client.send(&format!("<message type='chat' to='{to}'><body>{body}</body></message>")).await;
}

async fn join(client: &mut TestClient, room: &str) -> String {
    let occupant = format!("{room}/Annie");
    client.send(&format!("<presence to='{occupant}'><x xmlns='{}'/></presence>", ns::MUC)).await;
    to_xml(&client.wait_for("the room's answer", |it| it.attribute("from") == Some(&occupant)).await)
}

async fn can_log_in(access: &Endpoints, account: &str) -> bool {
    Box::pin(TestClient::new(account, access.client_config(account, 0)).try_log_in()).await.is_ok()
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{part} is not in {text}");
}

/// The first `id` attribute after the start of `tag`.
fn id_of<'a>(xml: &'a str, tag: &str) -> &'a str {
    let id = || xml.split_once(tag)?.1.split_once(" id='")?.1.split('\'').next();
    id().unwrap_or_else(|| panic!("no {tag} in {xml}"))
}

/// Ann owns the den and is banned from the hall. Ben is her contact, and Cat is in her group and blocks her.
async fn create_users(access: &Endpoints) -> [TestClient; 3] {
    let mut ann = new_user(access, "ann", 0).await;
    let mut ben = new_user(access, "ben", 1).await;
    let mut cat = new_user(access, "cat", 0).await;
    Box::pin(subscribe(&access.client_config(OLD, 0), &access.client_config(BEN, 0), true)).await;
    for command in [
        format!("room create {DEN} --owner {OLD}"),
        format!("room create {HALL} --owner {BEN}"),
        format!("room affiliation {HALL} {OLD} outcast"),
        format!("group create {DOMAIN} Staff"),
        format!("group add {DOMAIN} Staff {OLD} {CAT}"),
        format!("bookmark create {DOMAIN} Den {DEN} --accounts ann"),
    ] {
        run_ctl(access, &command).await;
    }
    set(&mut cat, "", &block(OLD)).await;
    chat(&mut ann, BEN, "first").await;
    wait_for_text(&mut ben, "first").await;
    chat(&mut ben, ann.address(), "second").await;
    wait_for_text(&mut ann, "second").await;
    [ann, ben, cat]
}

async fn assert_rights_and_bans_have_moved(access: &Endpoints) {
    let mut anna = TestClient::new_online("anna", access.client_config(NEW, 0)).await;
    assert_has(&join(&mut anna, DEN).await, "affiliation='owner'");
    assert_has(&join(&mut anna, HALL).await, "<forbidden");
    chat(&mut anna, CAT, "blocked").await;
    wait_for_text(&mut anna, "<service-unavailable").await;
    assert_has(&request(&mut anna, "get", "", ROSTER).await, "Staff");
    assert_has(&request(&mut anna, "get", "", &pubsub(BOOKMARKS)).await, DEN);
    assert_has(&set(&mut anna, "", &archive_query("with", BEN)).await, &format!("from='{NEW}/pc'"));
}

async fn add_data(ann: &mut TestClient, ben: &mut TestClient) {
    let publish = pubsub("<publish node='news'><item id='1'><a xmlns='urn:example'>ä</a></item></publish>");
    let create = |field, value| pubsub(&format!("<create node='news'/><configure>{}</configure>", form(field, value)));
    let nick = format!("<item jid='{OLD}' affiliation='owner' nick='Annie'/>");
    for (to, payload) in [
        ("", "<vCard xmlns='vcard-temp'><FN>Ann Lee</FN></vCard>".to_owned()),
        ("", "<query xmlns='jabber:iq:private'><a xmlns='urn:example'>note</a></query>".to_owned()),
        ("", block("spam.example")),
        ("", publish.clone()),
        (PUBSUB, create("pubsub#itemreply", "publisher")),
        (PUBSUB, publish),
        (DEN, hat_command("create", [("hats#title", "Host"), ("hats#uri", "urn:example:host")])),
        (DEN, hat_command("assign", [("hats#jid", OLD), ("hat", "urn:example:host")])),
        (PUBSUB, pubsub(&format!("<subscribe node='news' jid='{OLD}'/>"))),
        (DEN, format!("<query xmlns='{}#admin'>{nick}</query>", ns::MUC)),
        (DEN, format!("<query xmlns='{}#owner'>{}</query>", ns::MUC, form("muc#roomconfig_whois", "anyone"))),
    ] {
        set(ann, to, &payload).await;
    }
    let member = format!("<affiliations node='news'><affiliation jid='{OLD}' affiliation='member'/></affiliations>");
    set(ben, "", &create("pubsub#access_model", "whitelist")).await;
    set(ben, "", &format!("<pubsub xmlns='{}#owner'>{member}</pubsub>", ns::PUBSUB)).await;
    let lists = format!("<always><jid>{OLD}</jid></always><never/>");
    set(ben, "", &format!("<prefs xmlns='urn:xmpp:mam:2' default='always'>{lists}</prefs>")).await;
    join(ann, DEN).await;
    ann.send(&format!("<message type='groupchat' to='{DEN}'><body>in the den</body></message>")).await;
    wait_for_text(ann, "in the den").await;
}

/// The answers that only the address distinguishes before and after a rename.
async fn read_data(client: &mut TestClient) -> Vec<String> {
    let items = pubsub("<items node='news'/>");
    let mut answers = Vec::new();
    for (kind, to, payload) in [
        ("set", "", archive_query("with", BEN).as_str()),
        ("get", "", "<vCard xmlns='vcard-temp'/>"),
        ("get", "", "<query xmlns='jabber:iq:private'><a xmlns='urn:example'/></query>"),
        ("get", "", BLOCK_LIST),
        ("get", "", &items),
        ("get", "", &pubsub(BOOKMARKS)),
        ("get", BEN, &items),
        ("get", PUBSUB, &items),
        ("get", PUBSUB, &pubsub("<subscriptions/>")),
        ("get", PUBSUB, &pubsub("<affiliations/>")),
        ("get", DEN, &format!("<query xmlns='{}#admin'><item affiliation='owner'/></query>", ns::MUC)),
    ] {
        answers.push(request(client, kind, to, payload).await);
    }
    answers
}

async fn check_rename(access: &Endpoints) {
    let [mut ann, mut ben, mut cat] = Box::pin(create_users(access)).await;
    Box::pin(add_data(&mut ann, &mut ben)).await;
    ann.send(&format!("<enable xmlns='{}'/>", ns::STREAM_MANAGEMENT)).await;
    wait_for_text(&mut ann, "<enabled").await;
    chat(&mut ben, OLD, "unacked").await;
    let unacked = to_xml(&wait_for_text(&mut ann, "unacked").await);
    let before = read_data(&mut ann).await;
    request(&mut ben, "get", "", ROSTER).await;
    request(&mut cat, "get", "", BLOCK_LIST).await;
    // The new name's leader caches that the account does not exist.
    request(&mut ben, "get", NEW, "<vCard xmlns='vcard-temp'/>").await;

    access.run_ctl(&["user", "rename", OLD, "Anna"], "").await.expect_success();
    ann.receive_until_closed().await;
    assert!(!can_log_in(access, OLD).await);
    assert_has(&to_xml(&wait_for_text(&mut ben, NEW).await), "subscription='both'");
    assert_has(&to_xml(&wait_for_text(&mut ben, "subscription='remove'").await), OLD);
    assert_has(&to_xml(&wait_for_text(&mut cat, "<block").await), NEW);

    let mut anna = TestClient::new_logged_in("anna", access.client_config(NEW, 1)).await;
    anna.send("<presence/>").await;
    let offline = to_xml(&wait_for_text(&mut anna, "unacked").await);
    assert_eq!(id_of(&offline, "<stanza-id"), id_of(&unacked, "<stanza-id"));
    ben.wait_for("presence", |it| it.name() == "presence" && it.attribute("from") == Some(anna.address())).await;
    assert_eq!(read_data(&mut anna).await, Vec::from_iter(before.iter().map(|it| it.replace(OLD, NEW))));
    assert_has(&set(&mut anna, "", &archive_query("after-id", id_of(&before[0], "<result"))).await, "second");
    assert_has(&set(&mut ben, "", &archive_query("with", NEW)).await, &format!("from='{NEW}/pc'"));
    assert_has(&request(&mut ben, "get", "", "<prefs xmlns='urn:xmpp:mam:2'/>").await, NEW);
    let presence = join(&mut anna, DEN).await;
    assert_has(&presence, "urn:example:host");
    assert_has(&to_xml(&wait_for_text(&mut anna, "in the den").await), id_of(&presence, "<occupant-id"));
    assert_has(&set(&mut anna, DEN, "<query xmlns='urn:xmpp:mam:2'/>").await, NEW);
    Box::pin(assert_rights_and_bans_have_moved(access)).await;

    let mut heir = new_user(access, "ann", 0).await;
    let mut stranger = new_user(access, "dan", 0).await;
    assert_eq!(read_data(&mut heir).await, read_data(&mut stranger).await);
    assert!(!request(&mut heir, "get", "", ROSTER).await.contains("<item"));
    assert_has(&join(&mut heir, HALL).await, "affiliation='none'");

    run_ctl(access, &format!("user remove {OLD}")).await;
    access.run_ctl(&["user", "rename", NEW, "ann"], "").await.expect_success();
    assert_eq!(read_data(&mut TestClient::new_online("ann", access.client_config(OLD, 0)).await).await, before);
}

#[tokio::test]
async fn renamed_user_keeps_everything_on_sqlite() {
    async { Box::pin(check_rename(&SingleServer::start().await.endpoints)).await }.await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn renamed_user_keeps_everything_in_a_cluster() {
    async { Box::pin(check_rename(&Cluster::start().await.endpoints)).await }.await;
}

#[tokio::test]
async fn erasure_finds_what_rooms_relayed_before_a_rename() {
    let server = SingleServer::start().await;
    let access = &server.endpoints;
    let [mut ann, mut ben, _cat] = Box::pin(create_users(access)).await;
    access.add_user(&account_jid("dan")).await;
    run_ctl(access, &format!("room configure {DEN} whois=anyone")).await;
    join(&mut ann, DEN).await;
    ben.send(&format!("<presence to='{DEN}/Ben'><x xmlns='{}'/></presence>", ns::MUC)).await;
    wait_for_text(&mut ben, "<subject").await;
    let invite = format!("<invite to='{}'><reason>come in</reason></invite>", account_jid("dan"));
    ann.send(&format!("<message to='{DEN}'><x xmlns='{}'>{invite}</x></message>", ns::MUC_USER)).await;
    chat(&mut ann, &format!("{DEN}/Ben"), "whisper").await;
    wait_for_text(&mut ben, "whisper").await;
    run_ctl(access, &format!("user rename {OLD} anna")).await;

    let query = "<query xmlns='urn:xmpp:mam:2'/>";
    run_ctl(access, &format!("user erase {OLD}")).await;
    assert_has(&set(&mut ben, "", query).await, "whisper");
    run_ctl(access, &format!("user erase {NEW}")).await;
    assert!(!set(&mut ben, "", query).await.contains("whisper"));
    let mut dan = TestClient::new_logged_in("dan", access.client_config(&account_jid("dan"), 0)).await;
    chat(&mut ben, &account_jid("dan"), "later").await;
    dan.send("<presence/>").await;
    assert_has(&to_xml(&dan.wait_for("a message", |it| it.name() == "message").await), "later");
}

#[tokio::test]
async fn erasure_reaches_contacts_who_are_renamed_meanwhile() {
    let server = SingleServer::start().await;
    let access = &server.endpoints;
    let mut ann = new_user(access, "ann", 0).await;
    let names = Vec::from_iter((0..12).map(|number| format!("contact{number}")));
    for name in &names {
        let mut contact = new_user(access, name, 0).await;
        set(&mut contact, "", &format!("<query xmlns='jabber:iq:roster'><item jid='{OLD}'/></query>")).await;
        chat(&mut ann, &account_jid(name), "secret").await;
    }
    ann.ping().await;
    let renames = names.iter().rev().map(|name| format!("user rename {} new-{name}", account_jid(name)));
    let commands = Vec::from_iter([format!("user erase {OLD}")].into_iter().chain(renames));
    join_all(commands.iter().map(|command| run_ctl(access, command))).await;

    for name in &names {
        let config = access.client_config(&account_jid(&format!("new-{name}")), 0);
        let mut contact = TestClient::new_logged_in(name, config).await;
        let data = request(&mut contact, "get", "", ROSTER).await
            + &set(&mut contact, "", "<query xmlns='urn:xmpp:mam:2'/>").await;
        assert!(!data.contains(OLD), "{name} keeps {data}");
    }
}

#[tokio::test]
async fn rename_moves_the_data_of_disabled_modules() {
    let server = SingleServer::start().await;
    let access = &server.endpoints;
    let modules = ["muc", "blocking", "groups"];
    drop(Box::pin(create_users(access)).await);
    for module in modules {
        run_ctl(access, &format!("setting set modules.{module}.enabled false")).await;
    }
    run_ctl(access, &format!("user rename {OLD} anna")).await;
    for module in modules {
        run_ctl(access, &format!("setting reset modules.{module}.enabled")).await;
    }
    Box::pin(assert_rights_and_bans_have_moved(access)).await;
}

#[tokio::test]
async fn rename_refuses_bad_names_and_gives_no_privileges() {
    let settings = "administration.admins = ['root@vesta.example']\nmodules.muc.administrators = ['mod@vesta.example']";
    let server = SingleServer::start_with(&server_options(settings)).await;
    let access = &server.endpoints;
    for account in [OLD, BEN] {
        access.add_user(account).await;
    }
    run_ctl(access, &format!("role grant {BEN} administrator")).await;
    run_ctl(access, &format!("user lock {BEN}")).await;
    let manager = ApiClient::new(&server.process, access, "user-manager").await;
    let root = ApiClient::new(&server.process, access, "administrator").await;
    root.request_ok(&format!("PUT /users/{BEN}/properties"), json!({ "properties": ["desk=7"] })).await;
    run_ctl(access, &format!("rule add quiet reject --senders {BEN} --senders bob@vesta.example")).await;
    for (api, old, new, expected) in [
        (&root, "ben", "bill", 400),
        (&root, "ann", "BEN", 409),
        (&root, "nobody", "anna", 404),
        (&root, "ann", "", 400),
        (&root, "ann", "a b", 400),
        (&root, "ann", "ann@other.example", 400),
        (&root, "ann", "mod", 403),
        (&manager, "ann", "root", 403),
        (&manager, "ben", "bob", 403),
        (&manager, "ann", "Ann", 200),
        (&manager, "ann", "anna", 200),
        (&root, "ben", "bob", 200),
    ] {
        let route = format!("POST /users/{}/rename", account_jid(old));
        let (status, output) = api.request(&route, json!({ "new_name": new })).await;
        assert_eq!(status, expected, "{old} to {new}: {output}");
    }
    let bob = root.get("/users/bob@vesta.example").await;
    assert_eq!([&bob["status"], &bob["role"]], ["locked", "administrator"]);
    assert_has(&root.get("/users/bob@vesta.example/properties").await.to_string(), "desk=7");
}

/// A constraint makes the rename fail at the ban, after other steps have succeeded.
#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn interrupted_rename_blocks_both_names_and_completes_by_itself() {
    let database = postgres::create_database().await;
    let mut cluster = Cluster::start_on_database(&server_options(""), &database).await;
    let access = &cluster.endpoints;
    let sql = async |text: &str| postgres::execute_sql(&database, text).await;
    drop(Box::pin(create_users(access)).await);
    let api = ApiClient::new(&cluster.routers[0].process, access, "administrator").await;
    let rename = async |old: &str, new: &str| {
        api.request(&format!("POST /users/{old}/rename"), json!({ "new_name": new })).await.0
    };
    sql(&format!("ALTER TABLE account_data ADD CONSTRAINT fault CHECK (account <> '{HALL}') NOT VALID")).await;
    for (old, new, expected) in [(OLD, "anna", 503), (OLD, "anna", 503), (NEW, "annie", 503), (BEN, "ann", 409)] {
        assert_eq!(rename(old, new).await, expected, "{old} to {new}");
    }
    assert!(!can_log_in(access, OLD).await && !can_log_in(access, NEW).await);
    assert_eq!(api.request("POST /users", json!({ "account": OLD, "password": "the heir's" })).await.0, 409);

    cluster.routers[1].process.kill().await;
    sql("ALTER TABLE account_data DROP CONSTRAINT fault").await;
    wait_until("the rename to complete", async || sql("SELECT count(*) FROM pending_removals").await == "0").await;
    Box::pin(assert_rights_and_bans_have_moved(access)).await;

    sql(&format!("INSERT INTO account_data VALUES ('{BEN}', 'identity:ldap', '<identity/>')")).await;
    assert_eq!(rename(BEN, "bob").await, 400, "a directory owns the account");
}
