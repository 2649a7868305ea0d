//! Tests what gateways such as Slidge, and services such as Prosody's pubsub, need from the server. The test acts as
//! the component.

use std::net::SocketAddr;

use tokio::net::TcpStream;
use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, Options, SingleServer, free_address};
use vesta_tests::raw::RawConnection;
use vesta_xmpp::ns;
use vesta_xmpp::sasl::Hash;

use super::components::{COMPONENT_DOMAIN, server_options};
use super::user::User;
use crate::fixtures::{account_jid, ctl_json, run_ctl, wait_until};

const PRIVILEGES: &str =
    "privileges = { roster = 'both', upload = true, iq = { 'http://jabber.org/protocol/pubsub' = 'both' } }";
const UPLOAD_REQUEST: &str = "<request xmlns='urn:xmpp:http:upload:0' filename='code.png' size='100'/>";

struct Gateway {
    connection: RawConnection<TcpStream>,
    /// The text that has arrived, and that no call of `expect` has consumed.
    unread: String,
}

impl Gateway {
    async fn connect(address: SocketAddr) -> Self {
        let mut gateway = Self { connection: RawConnection::connect(address).await, unread: String::new() };
        let header = format!("<stream:stream xmlns='{}' xmlns:stream='{}'", ns::COMPONENT, ns::STREAM);
        gateway.send(&format!("{header} to='{COMPONENT_DOMAIN}'>")).await;
        let id = gateway.expect(" id='", "'>").await;
        let digest = Hash::Sha1.compute_digest(format!("{id}secret").as_bytes());
        let proof: String = digest.iter().map(|byte| format!("{byte:02x}")).collect();
        gateway.send(&format!("<handshake>{proof}</handshake>")).await;
        gateway.expect("<handshake", ">").await;
        gateway
    }

    async fn send(&mut self, xml: &str) {
        self.connection.send(xml).await;
    }

    /// Waits for `start` and then `end`, and returns the text between them.
    async fn expect(&mut self, start: &str, end: &str) -> String {
        loop {
            if let Some((_, after)) = self.unread.split_once(start)
                && let Some((between, rest)) = after.split_once(end)
            {
                let between = between.to_owned();
                self.unread = rest.to_owned();
                return between;
            }
            let more = self.connection.read_until(">").await;
            assert!(!more.is_empty(), "the stream has ended before {start}: {}", self.unread);
            self.unread += &more;
        }
    }

    /// Sends a request whose answer has a child, and returns the answer from its id on.
    async fn request(&mut self, kind: &str, to: &str, payload: &str) -> String {
        self.send(&format!("<iq type='{kind}' id='asked' to='{to}'>{payload}</iq>")).await;
        self.expect("id='asked'", "</iq>").await
    }

    async fn set_contact(&mut self, account: &str, item: &str) {
        self.send(&format!("<iq type='set' id='set' to='{account}'><query xmlns='{}'>{item}</query></iq>", ns::ROSTER))
            .await;
        self.expect("id='set'", ">").await;
    }

    /// Answers one fetch of a block list as Prosody does, with all entries in one stanza.
    async fn serve_list(&mut self, entries: usize) {
        let items: String = (0..entries)
            .map(|number| format!("<item id='{number:032}{number:032}'><report xmlns='urn:xmpp:reporting:1'/></item>"))
            .collect();
        let list = format!("<pubsub xmlns='{}'><items node='bans'>{items}</items></pubsub>", ns::PUBSUB);
        for (step, payload) in [("subscriptions:", ""), ("subscribe:", ""), ("items:", list.as_str())] {
            let id = self.expect(&format!("id='{step}"), "'").await;
            self.send(&format!("<iq type='result' id='{step}{id}' to='{DOMAIN}'>{payload}</iq>")).await;
        }
    }
}

fn options(listen: SocketAddr, grants: &str) -> Options {
    Options { base_config: "modules.upload.url = 'https://files.example'".into(), ..server_options(listen, grants) }
}

async fn log_in(access: &Endpoints) -> User {
    User::new_online(access.client_config(&account_jid("romeo"), 0)).await
}

async fn check_contacts(access: &Endpoints, gateway: &mut Gateway) {
    let account = account_jid("romeo");
    let friar = format!("friar@{COMPONENT_DOMAIN}");
    let mut romeo = log_in(access).await;
    gateway.set_contact(&account, &format!("<item jid='{friar}' subscription='both'/>")).await;
    romeo.expect_stanza(&[ns::ROSTER, &friar, "subscription='both'"]).await;
    gateway.set_contact(&account, &format!("<item jid='{friar}' name='Laurence'/>")).await;
    romeo.expect_stanza(&["Laurence", "subscription='both'"]).await;
    gateway.set_contact(&account, &format!("<item jid='{}' subscription='both'/>", account_jid("tybalt"))).await;
    romeo.expect_stanza(&["tybalt@", "subscription='none'"]).await;

    let _next_login = log_in(access).await;
    gateway.expect("type='probe'", ">").await;
    gateway.set_contact(&account, &format!("<item jid='{friar}' subscription='none'/>")).await;
    romeo.expect_stanza(&[&friar, "subscription='none'"]).await;
}

async fn check_forwarded_error(gateway: &mut Gateway) {
    let items = "<items node='urn:xmpp:bookmarks:1'><item id='room@gate'/></items>";
    let inner =
        format!("<iq xmlns='jabber:client' type='get' id='inner'><pubsub xmlns='{}'>{items}</pubsub></iq>", ns::PUBSUB);
    let request = format!("<privileged_iq xmlns='urn:xmpp:privilege:2'>{inner}</privileged_iq>");
    let answer = gateway.request("get", &account_jid("romeo"), &request).await;
    assert!(answer.contains("<item-not-found") && !answer.contains("<item "), "{answer}");
}

async fn check_oversized_stanzas(access: &Endpoints, gateway: &mut Gateway) {
    let mut romeo = log_in(access).await;
    let to = romeo.full_jid.clone();
    let large = format!("<body>{}</body>", "x".repeat(600_000));
    let deep = "<n>".repeat(70) + &"</n>".repeat(70);
    for content in [&large, &deep] {
        gateway.send(&format!("<message id='refused' to='{to}'>{content}</message>")).await;
        assert!(gateway.expect("id='refused'", "</message>").await.contains("<policy-violation"));
    }
    gateway.send(&format!("<iq type='result' id='large' to='{to}'>{large}</iq>")).await;
    romeo.expect_stanza(&["id='large'", "<policy-violation", "larger than 524288 bytes"]).await;
    gateway.send(&format!("<message id='next' to='{to}'><body>next</body></message>")).await;
    assert_eq!(romeo.expect_stanza(&["<body"]).await.attribute("id"), Some("next"));
}

async fn check_odd_stanzas(access: &Endpoints, gateway: &mut Gateway) {
    let mut romeo = log_in(access).await;
    let to = romeo.full_jid.clone();
    for (addresses, condition) in [
        (format!("from='a b@{COMPONENT_DOMAIN}' to='{to}'"), "<jid-malformed"),
        (format!("to='a b@{DOMAIN}'"), "<jid-malformed"),
        (String::new(), "<bad-request"),
    ] {
        gateway.send(&format!("<message id='odd' {addresses}/>")).await;
        assert!(gateway.expect("id='odd'", "</message>").await.contains(condition), "{addresses}");
    }
    gateway
        .send(&format!("<message xmlns='jabber:client' to='{to}'><body>from a client library</body></message>"))
        .await;
    romeo.expect_stanza(&["<body>from a client library"]).await;
}

async fn check_block_list(access: &Endpoints, gateway: &mut Gateway) {
    let status = async || ctl_json(access, &format!("blocklist list {DOMAIN}")).await["items"][0].take();
    gateway.serve_list(10_000).await;
    let has_ended = |list: &serde_json::Value| list["entries"] == 10_000 || list["problem"].is_string();
    let first_fetch =
        vesta_tests::poll_until("the fetch to end", async || Some(status().await).filter(has_ended)).await;
    // A manager that has not heard of the list yet refuses the large response, and the router fetches it again.
    if first_fetch["entries"] != 10_000 {
        gateway.serve_list(10_000).await;
    }
    wait_until("the list's entries", async || status().await["entries"] == 10_000).await;

    run_ctl(access, &format!("blocklist fetch {DOMAIN}")).await;
    gateway.serve_list(75_000).await;
    wait_until("the problem", async || status().await["problem"].to_string().contains("larger than 8388608 bytes"))
        .await;
    run_ctl(access, &format!("blocklist fetch {DOMAIN}")).await;
    let during_next_fetch = status().await;
    assert!(during_next_fetch["problem"].is_string() && during_next_fetch["entries"] == 10_000, "{during_next_fetch}");
    gateway.serve_list(1).await;
    wait_until("the problem to end", async || status().await["problem"].is_null()).await;
}

async fn check_gateway(access: &Endpoints, listen: SocketAddr) {
    access.add_user(&account_jid("romeo")).await;
    let mut gateway = Gateway::connect(listen).await;
    check_contacts(access, &mut gateway).await;
    check_forwarded_error(&mut gateway).await;
    check_odd_stanzas(access, &mut gateway).await;
    let slot = gateway.request("get", &format!("upload.{DOMAIN}"), UPLOAD_REQUEST).await;
    assert!(slot.contains("<put url='https://files.example/"), "{slot}");
    check_oversized_stanzas(access, &mut gateway).await;

    run_ctl(access, &format!("setting set modules.block_lists.sources {COMPONENT_DOMAIN}/bans")).await;
    check_block_list(access, &mut gateway).await;
    // The list's larger limit does not apply to other stanzas.
    check_oversized_stanzas(access, &mut gateway).await;
}

#[tokio::test]
async fn gateway_works_with_one_process() {
    let listen = free_address(None);
    let server = SingleServer::start_with(&options(listen, PRIVILEGES)).await;
    Box::pin(check_gateway(&server.endpoints, listen)).await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn gateway_works_with_a_cluster() {
    let listen = free_address(None);
    let mut options = options(listen, PRIVILEGES);
    options.node_overrides.insert("manager-1".into(), format!("components.listen = ['{}']", free_address(None)));
    let cluster = Cluster::start_with(&options).await;
    Box::pin(check_gateway(&cluster.endpoints, listen)).await;
}

#[tokio::test]
async fn component_without_the_privilege_cannot_upload() {
    let listen = free_address(None);
    let _server = SingleServer::start_with(&options(listen, "")).await;
    let answer = Gateway::connect(listen).await.request("get", &format!("upload.{DOMAIN}"), UPLOAD_REQUEST).await;
    assert!(answer.contains("<forbidden") && answer.contains("upload = true"), "{answer}");
}
