//! A site with a tenant that uses its services, and with a user of another domain who takes part.

use std::net::SocketAddr;
use std::path::Path;

use serde_json::Value;
use vesta_tests::deployment::{Endpoints, Options};
use vesta_tests::player::{TestClient, subscribe};
use vesta_tests::process::Process;
use vesta_xmpp::{Element, ns};

use crate::fixtures::{ctl_json, run_ctl, to_xml, wait_for_text, wait_until};
use crate::web::listener_address;

/// A domain that is added at run time.
pub const TENANT: &str = "tenant.vesta.example";
pub const ANN: &str = "ann@tenant.vesta.example";
pub const ROOM: &str = "den@rooms.tenant.vesta.example";
pub const PUBSUB: &str = "pubsub.tenant.vesta.example";
/// A user of another domain.
pub const OUTSIDER: &str = "cat@vesta.example";
pub const OUTSIDE_ROOM: &str = "hall@rooms.vesta.example";
const PUBLIC_URL: &str = "https://chat.vesta.example";

/// Options that keep the uploaded files in `files`.
pub fn options(files: &Path) -> Options {
    let base_config = format!(
        "console.http = '127.0.0.1:0'
        web.http = ['127.0.0.1:0']
        web.public_url = '{PUBLIC_URL}'
        files.directory = '{}'
        storage.search_index = true
        [modules]
        back_end.enabled = true
        inbox.enabled = true
        invitations.accounts = 'administrators'
        mucsub.enabled = true
        search.enabled = true",
        files.display()
    );
    Options { base_config, ..Options::default() }
}

pub struct Site {
    pub endpoints: Endpoints,
    pub ann: TestClient,
    pub outsider: TestClient,
    web: SocketAddr,
    /// The link to Ann's file.
    file_url: String,
}

/// Adds the tenant with the tests' certificate, and Ann.
pub async fn add_tenant(endpoints: &Endpoints) {
    let certificate = endpoints.certificate.certificate_path.display();
    let key = endpoints.certificate.key_path.display();
    run_ctl(endpoints, &format!("domain add {TENANT}")).await;
    run_ctl(endpoints, &format!("certificate upload {TENANT} {certificate} --private-key {key}")).await;
    // In a cluster, the account's router may not serve the domain yet.
    let password = format!("{}\n", vesta_tests::deployment::PASSWORD);
    let is_added = async || endpoints.run_ctl(&["user", "add", ANN], &password).await.code == Some(0);
    wait_until("the tenant's first account", is_added).await;
    wait_until("the tenant's certificate", async || try_login(endpoints, ANN).await.is_ok()).await;
}

pub async fn try_login(endpoints: &Endpoints, account: &str) -> Result<(), vesta_client::Error> {
    let mut client = TestClient::new(account, endpoints.client_config(account, 0));
    client.try_log_in().await?;
    client.close_stream().await;
    Ok(())
}

pub async fn online(endpoints: &Endpoints, account: &str) -> TestClient {
    TestClient::new_online(account, endpoints.client_config(account, 0)).await
}

/// The error text of a command that must fail.
pub async fn refusal(endpoints: &Endpoints, command: &str) -> String {
    let output = endpoints.run_ctl(&Vec::from_iter(command.split(' ')), "").await;
    assert_ne!(output.code, Some(0), "{command}");
    output.stderr
}

pub async fn send_chat(client: &mut TestClient, kind: &str, to: &str, text: &str) {
    client.send(&format!("<message type='{kind}' to='{to}' id='{text}'><body>{text}</body></message>")).await;
}

/// The message with this id, or its error.
pub async fn wait_for_id(client: &mut TestClient, id: &str) -> Element {
    client.wait_for(id, |it| it.attribute("id") == Some(id)).await
}

/// Returns the room's answer: the occupant's own presence, or an error.
pub async fn join(client: &mut TestClient, room: &str, nick: &str) -> Element {
    let occupant = format!("{room}/{nick}");
    client.send(&format!("<presence to='{occupant}'><x xmlns='{}'/></presence>", ns::MUC)).await;
    client.wait_for("the room's answer", |it| it.name() == "presence" && it.attribute("from") == Some(&occupant)).await
}

/// Returns the XML of the answer to a request for the tenant's node.
pub async fn read_node(client: &mut TestClient) -> String {
    let request = format!("<pubsub xmlns='{}'><items node='news'/></pubsub>", ns::PUBSUB);
    to_xml(&client.send_iq(&format!("type='get' to='{PUBSUB}'"), &request).await)
}

pub fn is_error(stanza: &Element) -> bool {
    stanza.attribute("type") == Some("error")
}

fn http_client() -> reqwest::Client {
    reqwest::Client::builder().no_proxy().build().expect("a client")
}

impl Site {
    /// `manager` is a process with a web listener.
    pub async fn build(endpoints: Endpoints, manager: &mut Process) -> Self {
        add_tenant(&endpoints).await;
        endpoints.add_user(OUTSIDER).await;
        let is_mutual = true;
        subscribe(&endpoints.client_config(ANN, 0), &endpoints.client_config(OUTSIDER, 0), is_mutual).await;
        let ann = online(&endpoints, ANN).await;
        let outsider = online(&endpoints, OUTSIDER).await;
        let web = listener_address(manager, "http").await;
        let mut site = Self { endpoints, ann, outsider, web, file_url: String::new() };
        site.use_room().await;
        site.use_node().await;
        site.upload_file().await;
        site
    }

    pub async fn ctl(&self, command: &str) -> String {
        run_ctl(&self.endpoints, command).await
    }

    async fn use_room(&mut self) {
        self.ctl(&format!("room create {ROOM} --owner {ANN}")).await;
        self.ctl(&format!("room create {OUTSIDE_ROOM} --owner {OUTSIDER}")).await;
        self.ctl(&format!("room affiliation {OUTSIDE_ROOM} {ANN} admin")).await;
        join(&mut self.ann, ROOM, "ann").await;
        join(&mut self.outsider, ROOM, "cat").await;
        send_chat(&mut self.ann, "groupchat", ROOM, "room-secret").await;
        wait_for_text(&mut self.outsider, "room-secret").await;
    }

    async fn use_node(&mut self) {
        let item = "<item id='1'><note xmlns='urn:example'>node-secret</note></item>";
        for action in ["<create node='news'/>".to_owned(), format!("<publish node='news'>{item}</publish>")] {
            let request = format!("<pubsub xmlns='{}'>{action}</pubsub>", ns::PUBSUB);
            let answer = self.ann.send_iq(&format!("type='set' to='{PUBSUB}'"), &request).await;
            assert!(!is_error(&answer), "{}", to_xml(&answer));
        }
    }

    async fn upload_file(&mut self) {
        let slot = ctl_json(&self.endpoints, &format!("user upload {ANN} plan.txt 4")).await;
        let local_url = |url: &Value| url.as_str().expect("a URL").replace(PUBLIC_URL, &format!("http://{}", self.web));
        let response = http_client().put(local_url(&slot["upload_url"])).body("plan").send().await;
        assert_eq!(response.expect("a response").status(), 201);
        self.file_url = local_url(&slot["file_url"]);
    }

    pub async fn can_download_file(&self) -> bool {
        http_client().get(&self.file_url).send().await.expect("a response").status().is_success()
    }

    /// The status of a page, given by its public URL.
    pub async fn page_status(&self, url: &str) -> u16 {
        let url = url.trim().replace(PUBLIC_URL, &format!("http://{}", self.web));
        http_client().get(url).send().await.expect("a response").status().as_u16()
    }
}
