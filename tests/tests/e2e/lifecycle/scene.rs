//! A site on which one account has left its address in as many places as possible.

use tokio::net::TcpListener;
use vesta_client::xmpp::ns;
use vesta_tests::deployment::{DOMAIN, Endpoints, Options};
use vesta_tests::player::{TestClient, subscribe};

use super::search::Database;
use super::sources::granting_keys;
use crate::fixtures::{run_ctl, to_xml, wait_for_text, wait_until};

/// The account's user name. Nothing else on the site contains it.
pub const NAME: &str = "zelda";
pub const ACCOUNT: &str = "zelda@tenant.vesta.example";
/// The account's domain, which is added at run time.
pub const TENANT: &str = "tenant.vesta.example";
/// A colleague.
const BEN: &str = "ben@tenant.vesta.example";
/// A user of another domain, which also has a room and a node that the account uses.
pub const OUTSIDER: &str = "cat@vesta.example";
/// A user who never logs in.
const ABSENTEE: &str = "dan@tenant.vesta.example";
const OWN_ROOM: &str = "den@rooms.tenant.vesta.example";
const BANNING_ROOM: &str = "hall@rooms.tenant.vesta.example";
pub const UNARCHIVED_ROOM: &str = "porch@rooms.vesta.example";
pub const ROOMS: [&str; 2] = [OWN_ROOM, UNARCHIVED_ROOM];
const PUBSUB: &str = "pubsub.tenant.vesta.example";
const OTHER_PUBSUB: &str = "pubsub.vesta.example";

const SETTINGS: &str = "storage.search_index = true
plugins.private_ranges = ['127.0.0.1']
web.http = ['127.0.0.1:0']
web.public_url = 'https://chat.vesta.example'
[modules]
back_end.enabled = true
inbox.enabled = true
invitations.accounts = 'users'
mucsub.enabled = true
mucsub.in_user_archive = true
notification_settings.enabled = true
search.enabled = true";

pub fn options() -> Options {
    Options { base_config: SETTINGS.into(), ..Options::default() }
}

pub struct Scene {
    pub endpoints: Endpoints,
    pub database: Database,
    pub outsider: TestClient,
    pub user: TestClient,
    ben: TestClient,
    /// A webhook's receiver, which never answers, so that the events stay queued.
    receiver: TcpListener,
}

/// Sends a request that must succeed. An empty `to` is the sender's account.
pub async fn set(client: &mut TestClient, to: &str, payload: &str) -> String {
    let to = if to.is_empty() { String::new() } else { format!("to='{to}'") };
    let answer = client.send_iq(&format!("type='set' {to}"), payload).await;
    assert_eq!(answer.attribute("type"), Some("result"), "{payload}: {}", to_xml(&answer));
    to_xml(&answer)
}

pub fn pubsub(action: &str) -> String {
    format!("<pubsub xmlns='{}'>{action}</pubsub>", ns::PUBSUB)
}

pub fn publish(node: &str, id: &str, payload: &str) -> String {
    pubsub(&format!("<publish node='{node}'><item id='{id}'>{payload}</item></publish>"))
}

/// Joins a room, and returns its history and subject.
pub async fn join(client: &mut TestClient, room: &str, nick: &str) -> String {
    client.send(&format!("<presence to='{room}/{nick}'><x xmlns='{}'/></presence>", ns::MUC)).await;
    let mut xml = String::new();
    loop {
        let message = client.wait_for("the subject", |it| it.attribute("type") == Some("groupchat")).await;
        xml += &to_xml(&message);
        if message.child(ns::CLIENT, "subject").is_some() {
            return xml;
        }
    }
}

pub async fn send_message(client: &mut TestClient, kind: &str, to: &str, content: &str) {
    let id = client.fresh_id();
    client.send(&format!("<message type='{kind}' to='{to}' id='{id}'>{content}</message>")).await;
}

async fn add_tenant(endpoints: &Endpoints) {
    let certificate = endpoints.certificate.certificate_path.display();
    let key = endpoints.certificate.key_path.display();
    run_ctl(endpoints, &format!("domain add {TENANT}")).await;
    run_ctl(endpoints, &format!("certificate upload {TENANT} {certificate} --private-key {key}")).await;
    for account in [ACCOUNT, BEN, OUTSIDER, ABSENTEE] {
        endpoints.add_user(account).await;
    }
    // A new role ends the account's sessions and tokens, so it comes first.
    run_ctl(endpoints, &format!("role grant {ACCOUNT} viewer --domain {TENANT}")).await;
    let can_log_in = async || TestClient::new("ben", endpoints.client_config(BEN, 0)).try_log_in().await.is_ok();
    wait_until("the tenant's certificate", can_log_in).await;
}

impl Scene {
    pub async fn build(endpoints: Endpoints, database: Database) -> Self {
        add_tenant(&endpoints).await;
        for contact in [BEN, OUTSIDER] {
            let is_mutual = true;
            subscribe(&endpoints.client_config(ACCOUNT, 0), &endpoints.client_config(contact, 0), is_mutual).await;
        }
        let online = async |account| TestClient::new_online("client", endpoints.client_config(account, 0)).await;
        let user = online(ACCOUNT).await;
        let ben = online(BEN).await;
        let outsider = online(OUTSIDER).await;
        let receiver = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let mut scene = Self { endpoints, database, outsider, user, ben, receiver };
        Box::pin(scene.run_commands()).await;
        Box::pin(scene.use_rooms()).await;
        Box::pin(scene.use_nodes()).await;
        Box::pin(scene.chat()).await;
        Box::pin(scene.list_in_preferences()).await;
        Box::pin(scene.list_in_settings()).await;
        scene
    }

    async fn run_commands(&self) {
        let receiver = self.receiver.local_addr().expect("an address");
        for command in [
            format!("webhook add app http://{receiver}/ --events message.direct"),
            format!("room create {BANNING_ROOM} --owner {BEN}"),
            format!("room create {UNARCHIVED_ROOM} --owner {OUTSIDER} --archived=false whois=anyone"),
            format!("room affiliation {BANNING_ROOM} {ACCOUNT} outcast"),
            format!("room affiliation {UNARCHIVED_ROOM} {ACCOUNT} member"),
            format!("group create {TENANT} Staff"),
            format!("group add {TENANT} Staff {ACCOUNT} {BEN}"),
            format!("group set-properties {TENANT} Staff --properties head={ACCOUNT}"),
            format!("bookmark create {TENANT} Den {OWN_ROOM} --accounts {NAME}"),
            format!("pubsub create {PUBSUB} news --publish-model open"),
            format!("pubsub create {OTHER_PUBSUB} news --publish-model open"),
            format!("pubsub create {PUBSUB} closed"),
            format!("pubsub affiliation {PUBSUB} closed {ACCOUNT} outcast"),
            format!("user update {ACCOUNT} --name Princess --email princess@mail.example"),
            format!("user set-properties {ACCOUNT} --properties desk=7"),
            format!("user set-properties {BEN} --properties manager={ACCOUNT}"),
            format!("user reset-link {ACCOUNT}"),
            format!("message send-as {ACCOUNT} {ABSENTEE} --body waiting --idempotency-key 1"),
        ] {
            run_ctl(&self.endpoints, &command).await;
        }
        // The test cluster has no storage for files.
        if matches!(self.database, Database::Sqlite(_)) {
            run_ctl(&self.endpoints, &format!("user upload {ACCOUNT} photo.png 10")).await;
        }
    }

    async fn use_rooms(&mut self) {
        let Self { user, ben, outsider, endpoints, .. } = self;
        join(user, OWN_ROOM, "princess").await;
        let form = "<x xmlns='jabber:x:data' type='submit'/>";
        set(user, OWN_ROOM, &format!("<query xmlns='{}#owner'>{form}</query>", ns::MUC)).await;
        run_ctl(endpoints, &format!("room configure {OWN_ROOM} persistentroom=1 whois=anyone allow_subscription=1"))
            .await;
        run_ctl(endpoints, &format!("room subscribe {OWN_ROOM} {ACCOUNT} --nick princess")).await;
        run_ctl(endpoints, &format!("room subscribe {OWN_ROOM} {ABSENTEE}")).await;
        join(user, UNARCHIVED_ROOM, "princess").await;
        join(ben, OWN_ROOM, "ben").await;
        join(outsider, UNARCHIVED_ROOM, "out").await;
        for room in ROOMS {
            send_message(user, "groupchat", room, "<subject>agenda</subject>").await;
            send_message(user, "groupchat", room, "<body>posted</body>").await;
        }
        let invitation = format!("<x xmlns='{}'><invite to='{ABSENTEE}'/></x>", ns::MUC_USER);
        send_message(user, "normal", OWN_ROOM, &invitation).await;
        send_message(user, "chat", &format!("{OWN_ROOM}/ben"), "<body>whisper</body>").await;
        wait_for_text(ben, "whisper").await;
        wait_for_text(outsider, "posted").await;
    }

    async fn use_nodes(&mut self) {
        let Self { user, ben, .. } = self;
        let note = "<note xmlns='urn:example'/>";
        for service in [PUBSUB, OTHER_PUBSUB] {
            set(user, service, &publish("news", "1", note)).await;
            set(user, service, &pubsub(&format!("<subscribe node='news' jid='{ACCOUNT}'/>"))).await;
        }
        set(user, "", &publish("diary", "1", note)).await;
        set(user, PUBSUB, &pubsub("<create node='shared'/>")).await;
        let owner =
            format!("<affiliations node='shared'><affiliation jid='{BEN}' affiliation='owner'/></affiliations>");
        set(user, PUBSUB, &format!("<pubsub xmlns='{}#owner'>{owner}</pubsub>", ns::PUBSUB)).await;
        let setting = "<notify xmlns='urn:xmpp:notification-settings:1'><never/></notify>";
        set(ben, "", &publish("urn:xmpp:notification-settings:1", ACCOUNT, setting)).await;
        let marker = "<displayed xmlns='urn:xmpp:mds:displayed:0'/>";
        set(ben, "", &publish("urn:xmpp:mds:displayed:0", ACCOUNT, marker)).await;
    }

    async fn chat(&mut self) {
        let Self { user, ben, outsider, .. } = self;
        for (peer, address) in [(ben, BEN), (outsider, OUTSIDER)] {
            send_message(user, "chat", address, "<body>question</body>").await;
            wait_for_text(peer, "question").await;
            send_message(peer, "chat", ACCOUNT, "<body>answer</body>").await;
            wait_for_text(user, "answer").await;
        }
        user.send(&format!("<presence type='subscribe' to='{ABSENTEE}'/>")).await;
        set(user, TENANT, &format!("<command xmlns='{}' node='urn:xmpp:invite#invite'/>", ns::COMMANDS)).await;
    }

    async fn list_in_preferences(&mut self) {
        let Self { user, ben, outsider, .. } = self;
        let report = "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'/>";
        let block = |jid| format!("<block xmlns='urn:xmpp:blocking'><item jid='{jid}'>{report}</item></block>");
        set(user, "", &block("spammer@vesta.example")).await;
        set(ben, "", &block(ACCOUNT)).await;
        let lists = format!("<always><jid>{ACCOUNT}</jid></always><never/>");
        set(ben, "", &format!("<prefs xmlns='{}' default='always'>{lists}</prefs>", ns::ARCHIVE)).await;
        for (client, action) in [(ben, "deny"), (outsider, "allow")] {
            let item = format!("<item type='jid' value='{ACCOUNT}' action='{action}' order='1'/>");
            set(client, "", &format!("<query xmlns='jabber:iq:privacy'><list name='mine'>{item}</list></query>")).await;
        }
    }

    async fn list_in_settings(&self) {
        for key in granting_keys() {
            let value = match key.as_str() {
                "modules.access_lists.allowed" => format!("{ACCOUNT},{DOMAIN},{TENANT}"),
                key if key.starts_with("modules.contact_addresses.") => format!("xmpp:{ACCOUNT}"),
                _ => ACCOUNT.to_owned(),
            };
            run_ctl(&self.endpoints, &format!("setting set {key} {value} --domain {TENANT}")).await;
        }
        for command in [
            format!("setting set modules.muc.creators {ACCOUNT}"),
            format!("setting set modules.access_lists.blocked {ACCOUNT} --domain {DOMAIN}"),
            format!("rule add trusted allow --senders {ACCOUNT} --notify {ACCOUNT}"),
        ] {
            run_ctl(&self.endpoints, &command).await;
        }
    }
}
