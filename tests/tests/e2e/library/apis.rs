//! Tests the client library's typed APIs: discovery, pubsub, profiles, rooms, messages, extensions, settings and
//! accounts.

use vesta_client::bookmarks::Bookmark;
use vesta_client::extension::Payload;
use vesta_client::message::{self, ChatState};
use vesta_client::profile::{AVATAR_NODE, Avatar, VCard};
use vesta_client::pubsub::{Change, Item};
use vesta_client::xmpp::payload::PayloadError;
use vesta_client::xmpp::payload::muc::join::Join;
use vesta_client::xmpp::payload::muc::{Affiliation, Role};
use vesta_client::xmpp::stanza_error::Condition;
use vesta_client::xmpp::{Element, IqType, MessageType, StanzaType, ns};
use vesta_client::{Client, Config, Error, account, blocking, commands, search, stanza};
use vesta_tests::deployment::PASSWORD;
use vesta_tests::poll_until;

use super::next_item;
use super::server::{Server, User};

pub type CheckResult = Result<(), Error>;

pub async fn check_client_apis(server: &Server, romeo: &User, juliet: &User) {
    check_discovery(server, romeo, juliet).await.expect("discovery");
    check_pubsub(server, romeo, juliet).await.expect("pubsub");
    check_profile(server, romeo, juliet).await.expect("profile");
    check_rooms(server, romeo, juliet).await.expect("rooms");
    check_messages(romeo, juliet).await.expect("messages");
    check_extensions(romeo, juliet).await.expect("extensions");
    check_settings(server, romeo).await.expect("settings");
    Box::pin(check_accounts(server, romeo)).await.expect("accounts");
}

pub fn is_refused<T>(outcome: Result<T, Error>, condition: Condition) -> bool {
    matches!(outcome, Err(Error::Refused(error)) if error.condition == condition)
}

async fn check_discovery(server: &Server, romeo: &User, juliet: &User) -> CheckResult {
    assert_eq!(romeo.find_services(ns::MUC).await?[0].0, server.jid("rooms."));
    let juliet_jid = juliet.jid.clone();
    let mut presence = romeo.stanzas(move |it| {
        it.from.as_ref() == Some(&juliet_jid) && it.kind == StanzaType::Presence(vesta_xmpp::PresenceType::Available)
    });
    let mut requests = juliet.stanzas(|it| it.kind == StanzaType::Presence(vesta_xmpp::PresenceType::Subscribe));
    juliet.advertise(["urn:example:rose"]);
    juliet.send_presence().await;
    romeo.subscribe(&juliet.account).await?;
    next_item(&mut requests).await;
    juliet.approve_subscription(&romeo.account).await?;
    assert!(romeo.capabilities(&next_item(&mut presence).await).await?.has("urn:example:rose"));
    // Prosody and ejabberd learn which PEP nodes a contact wants only from that contact's presence.
    let mut requests = romeo.stanzas(|it| it.kind == StanzaType::Presence(vesta_xmpp::PresenceType::Subscribe));
    juliet.subscribe(&romeo.account).await?;
    next_item(&mut requests).await;
    romeo.approve_subscription(&juliet.account).await?;
    Ok(())
}

async fn check_pubsub(server: &Server, romeo: &User, juliet: &User) -> CheckResult {
    let [owner_node, reader_node] = [romeo, juliet].map(|it| it.node(server.jid("pubsub."), "news"));
    let mut notifications = juliet.notifications("news");
    let payload = Element::new("urn:example", "news").with_text("<b> & é");
    owner_node.create(&[("max_items", "5")]).await?;
    assert!(is_refused(owner_node.create(&[]).await, Condition::Conflict));
    owner_node.configure(&[("title", "Verona")]).await?;
    assert_eq!(owner_node.configuration().await?.field("pubsub#title").expect("a title").values, ["Verona"]);
    assert!(reader_node.subscribe().await?);
    let item = Item { id: owner_node.publish(None, payload.clone()).await?, payload: Some(payload.clone()) };
    assert_eq!(next_item(&mut notifications).await.change, Change::Published(item.clone()));
    assert_eq!(
        (reader_node.items(None).await?, reader_node.item(&item.id).await?),
        (vec![item.clone()], Some(item.clone()))
    );
    owner_node.retract(&item.id).await?;
    assert_eq!(next_item(&mut notifications).await.change, Change::Retracted(item.id));
    reader_node.unsubscribe().await?;
    assert!(reader_node.publish(None, payload.clone()).await.is_err());
    owner_node.set_affiliation(&juliet.account, "publisher").await?;
    reader_node.publish(None, payload).await?;
    owner_node.purge().await?;
    assert_eq!(reader_node.items(None).await?, []);
    owner_node.delete().await
}

async fn check_profile(server: &Server, romeo: &User, juliet: &User) -> CheckResult {
    assert_eq!(juliet.avatar(&juliet.account).await?, None);
    juliet.set_vcard(&VCard::empty().with_field("NICKNAME", "Jule").with_field("FN", "Juliet Capulet")).await?;
    assert_eq!(romeo.vcard(&juliet.account).await?.field("NICKNAME").as_deref(), Some("Jule"));
    // The server verifies the capabilities hash before it sends PEP notifications.
    let mut changes = romeo.notifications(AVATAR_NODE);
    romeo.send_presence().await;
    let avatar = Avatar { media_type: "image/png".into(), bytes: (0..=255).collect() };
    juliet.set_avatar(Some(&avatar)).await?;
    while !matches!(next_item(&mut changes).await.change, Change::Published(Item { payload: Some(it), .. }) if it.children().next().is_some())
    {
    }
    assert_eq!(romeo.avatar(&juliet.account).await?, Some(avatar));
    // The test's Prosody has no user search.
    if server.implementation != "prosody" {
        let service = romeo.find_services(search::NAMESPACE).await?.remove(0).0;
        let form = romeo.search_form(&service).await?.expect("a form");
        let field = ["nick", "search"].into_iter().find(|it| form.field(it).is_some()).expect("a known field");
        assert_eq!(romeo.search(&service, &[(field, "Jule")]).await?[0]["jid"], juliet.account.as_str());
    }
    Ok(())
}

async fn check_rooms(server: &Server, romeo: &User, juliet: &User) -> CheckResult {
    let address = server.jid("garden@rooms.").to_bare();
    let room = romeo.join(&address, "Romeo", Join::default()).await?;
    room.set_options(&[("muc#roomconfig_roomname", "The garden")]).await?;
    assert_eq!(room.configuration().await?.field("muc#roomconfig_roomname").expect("a name").values, ["The garden"]);
    room.set_affiliation(&juliet.account, Affiliation::Member, None).await?;
    assert_eq!(romeo.room(&address).list_by_affiliation(Affiliation::Member).await?.len(), 1);
    let bookmark =
        Bookmark { nick: Some("Jule".into()), name: Some("Garden".into()), ..Bookmark::new(address.clone()) };
    juliet.set_bookmark(&bookmark).await?;
    let (stored, joined) = juliet.autojoin().await?.remove(0);
    assert_eq!((stored, room.list_by_role(Role::Participant).await?[0].nick.as_deref()), (bookmark, Some("Jule")));
    // The test's Prosody and ejabberd have no message moderation.
    if server.implementation == "vesta" {
        let mut messages = romeo.messages();
        joined?.send("Spam").await?;
        let spam = loop {
            if let it = next_item(&mut messages).await
                && it.body.is_some()
            {
                break it;
            }
        };
        room.moderate(spam.reference.as_deref().expect("the room's id"), None).await?;
        assert_eq!(next_item(&mut messages).await.retracts, spam.reference);
    }
    juliet.remove_bookmark(&address).await?;
    assert_eq!(juliet.bookmarks().await?, []);
    Ok(())
}

/// The next chat message.
pub async fn next_chat(messages: &mut vesta_client::extension::Subscription<message::Message>) -> message::Message {
    loop {
        if let message = next_item(messages).await
            && message.kind == MessageType::Chat
        {
            return message;
        }
    }
}

async fn check_messages(romeo: &User, juliet: &User) -> CheckResult {
    let mut romeo_messages = romeo.messages();
    let mut juliet_messages = juliet.messages();
    let kind = MessageType::Chat;
    let to = || juliet.jid.clone();
    romeo.send(message::chat_state(kind, to(), ChatState::Composing)).await?;
    assert_eq!(next_chat(&mut juliet_messages).await.state, Some(ChatState::Composing));
    romeo.chat(to(), "Helo").await?;
    let first = next_chat(&mut juliet_messages).await;
    let id = first.id.clone().expect("an id");
    for answer in [first.displayed_marker(), first.react(["🌹"]), first.reply("Who?")] {
        juliet.send(answer).await?;
    }
    assert_eq!(next_chat(&mut romeo_messages).await.displayed, first.id);
    assert_eq!(next_chat(&mut romeo_messages).await.reactions, Some((id.clone(), vec!["🌹".into()])));
    assert_eq!(next_chat(&mut romeo_messages).await.replies_to, first.id);
    romeo.send(message::correction(kind, to(), &id, "Hello")).await?;
    romeo.send(message::retraction(kind, to(), &id)).await?;
    let correction = next_chat(&mut juliet_messages).await;
    let retraction = next_chat(&mut juliet_messages).await;
    assert_eq!((correction.corrects, correction.body.as_deref()), (first.id.clone(), Some("Hello")));
    assert_eq!((retraction.retracts, retraction.body), (first.id, None));
    Ok(())
}

#[derive(Debug, PartialEq)]
struct NumberPayload(u32);

impl Payload for NumberPayload {
    const NAMESPACE: &str = "urn:example:numbers";
    const NAME: &str = "number";

    fn parse(element: &Element) -> Result<Self, PayloadError> {
        element.text().parse().map(Self).map_err(|_| PayloadError::Invalid("number"))
    }

    fn to_element(&self) -> Element {
        Element::new(Self::NAMESPACE, Self::NAME).with_text(self.0.to_string())
    }
}

async fn check_extensions(romeo: &User, juliet: &User) -> CheckResult {
    let mut numbers = juliet.messages_with::<NumberPayload>();
    let mut message = stanza::chat(juliet.jid.clone(), "seven");
    message.append(&NumberPayload(7).to_element());
    romeo.send(message).await?;
    assert_eq!(next_item(&mut numbers).await, (romeo.jid.clone(), NumberPayload(7)));
    let double = juliet.handle_requests(|_, NumberPayload(number)| async move { Ok(Some(NumberPayload(2 * number))) });
    let ask = async {
        assert_eq!(romeo.call(IqType::Get, juliet.jid.clone(), &NumberPayload(21)).await?, Some(NumberPayload(42)));
        assert!(is_refused(
            romeo.get(Some(juliet.jid.clone()), &Element::new(NumberPayload::NAMESPACE, NumberPayload::NAME)).await,
            Condition::BadRequest
        ));
        Ok(())
    };
    tokio::select! {
        () = double => Err(Error::Closed),
        outcome = ask => outcome,
    }
}

async fn check_settings(server: &Server, romeo: &User) -> CheckResult {
    let tybalt = server.jid("tybalt@");
    let mut changes = romeo.block_list_changes();
    assert_eq!(romeo.block_list().await?, []);
    romeo.block(&tybalt).await?;
    assert_eq!(next_item(&mut changes).await, blocking::Change::Blocked(romeo.block_list().await?));
    romeo.unblock(&tybalt).await?;
    assert_eq!(next_item(&mut changes).await, blocking::Change::Unblocked(vec![tybalt]));
    // The test's Prosody has no push notifications.
    if server.implementation != "prosody" {
        romeo.enable_push(&server.jid("pubsub."), "phone", &[("secret", "hush")]).await?;
        romeo.disable_push(&server.jid("pubsub."), Some("phone")).await?;
    }
    Ok(())
}

async fn check_accounts(server: &Server, romeo: &User) -> CheckResult {
    const ADD_USER_NODE: &str = "http://jabber.org/protocol/admin#add-user";
    assert!(is_refused(account::register(&server.config("romeo")).await, Condition::Conflict));
    // Granting the administrator role resets the account's stream, so this client is configured to reconnect.
    let mut prince = None;
    if let Some(vesta) = &server.vesta_server {
        vesta.endpoints.add_user(server.jid("prince@").as_str()).await;
        prince = Some(
            User::new_online(vesta_client::Config { reconnect: Some(Default::default()), ..server.config("prince") })
                .await,
        );
        vesta
            .endpoints
            .run_ctl_with_retry(&["role", "grant", server.jid("prince@").as_str(), "administrator"], "")
            .await;
    }
    let administrator = prince.as_ref().unwrap_or(romeo);
    poll_until("the commands", async || administrator.commands(server.jid("")).await.ok().filter(|it| !it.is_empty()))
        .await;
    let stage = administrator.execute(server.jid(""), ADD_USER_NODE).await?;
    let nurse = server.jid("nurse@");
    assert!(stage.submit(&[("colour", "red")]).await.is_err());
    let done =
        stage.submit(&[("accountjid", nurse.as_str()), ("password", PASSWORD), ("password-verify", PASSWORD)]).await?;
    assert_eq!(done.command.status, Some(commands::Status::Completed));
    User::new_online(server.config("nurse")).await.change_password("a new password").await?;
    assert!(Client::connect(server.config("nurse")).await.is_err());
    let changed = Config { password: "a new password".into(), ..server.config("nurse") };
    let removal = User::new_online(changed.clone()).await.remove_account().await;
    assert!(!matches!(removal, Err(Error::Refused(_))), "{removal:?}");
    poll_until("the removal", async || Client::connect(changed.clone()).await.err()).await;
    Ok(())
}
