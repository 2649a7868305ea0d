//! The ways in which a user destroys messages, under each policy.

use serde_json::json;
use vesta_tests::deployment::{DOMAIN, PASSWORD};
use vesta_xmpp::ns;

use super::{Policy, Site, retract};
use crate::federation::user::User;
use crate::fixtures::{open_tls_stream, wait_until};
use crate::web::account::Browser;

const TEXT: &str = "evidence";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Entrance {
    RetractInChat,
    RetractInRoom,
    Moderate,
    DestroyRoom,
    LeaveTemporaryRoom,
    ShortenRetention,
    RemoveAccountInClient,
    RemoveAccountOnPage,
    DeleteConversationOnPage,
}

const ENTRANCES: [Entrance; 9] = [
    Entrance::RetractInChat,
    Entrance::RetractInRoom,
    Entrance::Moderate,
    Entrance::DestroyRoom,
    Entrance::LeaveTemporaryRoom,
    Entrance::ShortenRetention,
    Entrance::RemoveAccountInClient,
    Entrance::RemoveAccountOnPage,
    Entrance::DeleteConversationOnPage,
];

/// A user who has sent `TEXT` to Ben, and to a persistent room that the user owns.
struct Author {
    user: User,
    room: String,
    /// The stanza id of the message in the room.
    post_id: String,
}

impl Author {
    async fn create(site: &Site, name: &str) -> Self {
        let account = format!("{name}@{DOMAIN}");
        site.add_account(&account).await;
        let mut user = User::new_online(site.server.endpoints.client_config(&account, 0)).await;
        let room = format!("{name}@rooms.{DOMAIN}");
        user.send_chat(&format!("ben@{DOMAIN}"), TEXT);
        user.join_room(&room, name).await;
        user.send(format!("<message to='{room}' type='groupchat'><body>{TEXT}</body></message>"));
        let echo = user.expect_stanza(&["groupchat", TEXT]).await;
        let post_id = echo.child("urn:xmpp:sid:0", "stanza-id").and_then(|it| it.attribute("id")).expect("an id");
        let mut author = Self { user, room, post_id: post_id.into() };
        author.configure("muc#roomconfig_persistentroom", 1).await;
        author
    }

    async fn ask_room(&mut self, payload: &str) -> String {
        self.user.send_iq(&format!("type='set' to='{}'", self.room), payload).await
    }

    async fn ask_as_owner(&mut self, content: &str) -> String {
        self.ask_room(&format!("<query xmlns='http://jabber.org/protocol/muc#owner'>{content}</query>")).await
    }

    async fn configure(&mut self, name: &str, value: u32) -> String {
        let field = format!("<field var='{name}'><value>{value}</value></field>");
        self.ask_as_owner(&format!("<x xmlns='jabber:x:data' type='submit'>{field}</x>")).await
    }

    /// Waits until the account and the room have handled the stanzas that were sent so far.
    async fn wait_for_server(&mut self) {
        self.user.send_iq(&format!("type='get' to='{}'", self.room), "<ping xmlns='urn:xmpp:ping'/>").await;
    }

    async fn submit_page(&self, browser: &mut Browser, page: &str, action: &str) {
        browser.post("login", &format!("account={}&password={PASSWORD}", self.user.bare_jid)).await;
        browser.submit(page, action).await;
    }

    /// Uses an entrance, and returns whether the message has survived.
    async fn attempt(&mut self, entrance: Entrance, site: &Site, browser: &mut Browser) -> bool {
        let room = self.room.clone();
        let account = self.user.bare_jid.clone();
        let ben = format!("ben@{DOMAIN}");
        let owner = match entrance {
            Entrance::RetractInChat => {
                self.user.send(format!("<message to='{ben}' type='chat'>{}</message>", retract(TEXT)));
                self.wait_for_server().await;
                account
            }
            Entrance::RetractInRoom => {
                self.user.send(format!("<message to='{room}' type='groupchat'>{}</message>", retract(&self.post_id)));
                self.wait_for_server().await;
                room
            }
            Entrance::Moderate => {
                let retract = "<retract xmlns='urn:xmpp:message-retract:1'/>";
                let id = &self.post_id;
                self.ask_room(&format!("<moderate xmlns='urn:xmpp:message-moderate:1' id='{id}'>{retract}</moderate>"))
                    .await;
                room
            }
            Entrance::DestroyRoom => {
                assert!(self.ask_as_owner("<destroy/>").await.contains("type='result'"));
                self.wait_for_server().await;
                room
            }
            Entrance::LeaveTemporaryRoom => {
                self.configure("muc#roomconfig_persistentroom", 0).await;
                self.user.send(format!("<presence to='{room}/anybody' type='unavailable'/>"));
                self.wait_for_server().await;
                room
            }
            Entrance::ShortenRetention => {
                return self.configure("x-muc#roomconfig_retention_days", 1).await.contains("<not-allowed");
            }
            Entrance::RemoveAccountInClient => {
                self.user.send_iq("type='set'", "<query xmlns='jabber:iq:register'><remove/></query>").await;
                account
            }
            Entrance::RemoveAccountOnPage => {
                self.submit_page(browser, "data", "delete&understood=on").await;
                account
            }
            Entrance::DeleteConversationOnPage => {
                self.submit_page(browser, "data", &format!("delete-content&conversations:{ben}=on")).await;
                account
            }
        };
        site.has_text(&owner, TEXT).await
    }
}

#[tokio::test]
async fn users_destroy_their_messages_unless_the_domain_keeps_all() {
    let mut mismatches = Vec::new();
    for policy in [Policy::Delete, Policy::Keep] {
        let settings =
            format!("console.http = '127.0.0.1:0'\nmodules.registration.enabled = true\n{}", policy.settings());
        let (server, mut browser) = Browser::with_server(&settings).await;
        let site = Site::of(server).await;
        site.add_account(&format!("ben@{DOMAIN}")).await;
        for entrance in ENTRANCES {
            let mut author = Author::create(&site, &format!("{entrance:?}").to_lowercase()).await;
            let has_survived = author.attempt(entrance, &site, &mut browser).await;
            if has_survived != (policy == Policy::Keep) {
                mismatches.push((policy, entrance));
            }
        }
    }
    assert_eq!(mismatches, []);
}

#[tokio::test]
async fn kept_archive_of_a_destroyed_room_is_hidden_from_its_successor_and_can_be_erased() {
    let site = Site::start(&Policy::Keep.settings()).await;
    let mut author = Author::create(&site, "ben").await;
    author.ask_as_owner("<destroy/>").await;
    author.user.unmatched_stanzas.clear();
    author.user.join_room(&author.room, "again").await;
    let last_page = author.ask_room("<query xmlns='urn:xmpp:mam:2'/>").await;
    assert!(last_page.contains("<fin") && !last_page.contains("<first"), "{last_page}");
    assert!(site.has_text(&author.room, TEXT).await);
    site.api.request_ok(&format!("DELETE /users/{}/personal-data", author.user.bare_jid), json!({})).await;
    assert!(!site.has_text(&author.room, TEXT).await);
}

#[tokio::test]
async fn messages_stay_kept_while_the_archive_is_disabled_and_empty_accounts_can_be_removed() {
    let site = Site::start(&Policy::Keep.settings()).await;
    let author = Author::create(&site, "ben").await;
    site.api.request_ok("PUT /settings/modules.archive.enabled", json!({ "value": "false" })).await;
    let (_, problem) = site.api.request(&format!("DELETE /users/{}", author.user.bare_jid), json!({})).await;
    assert_eq!(problem["code"], "account-messages-kept");
    site.add_account(&format!("unused@{DOMAIN}")).await;
    site.api.request_ok(&format!("DELETE /users/unused@{DOMAIN}"), json!({})).await;
}

#[tokio::test]
async fn guest_with_kept_messages_outlives_its_session() {
    let site = Site::start(&format!("authentication.providers = ['anonymous']\n{}", Policy::Keep.settings())).await;
    let mut guests = Vec::new();
    for has_written in [true, false] {
        let (mut guest, _) = open_tls_stream(site.server.endpoints.client_config(&format!("any@{DOMAIN}"), 0)).await;
        guest.send(&format!("<auth xmlns='{}' mechanism='ANONYMOUS'/>", ns::SASL)).await;
        guest.receive_element().await;
        guest.stream().restart();
        guest.open_stream().await;
        guest.receive_element().await;
        let bound = guest.send_iq("type='set'", &format!("<bind xmlns='{}'/>", ns::BIND)).await;
        let address = bound.child(ns::BIND, "bind").and_then(|it| it.child(ns::BIND, "jid")).unwrap().text();
        let account = address.split('/').next().unwrap().to_owned();
        if has_written {
            guest.send(&format!("<message type='chat' to='{account}'><body>{TEXT}</body></message>")).await;
            guest.ping().await;
        }
        guest.close_stream().await;
        guests.push(account);
    }
    let exists = async |account: &str| site.api.request(&format!("GET /users/{account}"), json!({})).await.0 == 200;
    wait_until("the silent guest's removal", async || !exists(&guests[1]).await).await;
    assert!(site.has_text(&guests[0], TEXT).await);
}
