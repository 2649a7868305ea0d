//! The commands that send a message.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use vesta_management::coded::{ErrorKind, Result, no_domain};
use vesta_management::types::{Account, Prose, Room, Time, print_only_first_field};
use vesta_management::{CommandContext, Declarations, Role};
use vesta_xmpp::{BareJid, Element, MessageType, ns};

use super::draft::{Draft, is_custom_data};
use super::{NAME, idempotency};
use crate::xep0045_muc::administration::no_room;

pub(crate) fn declare(declarations: &mut Declarations) {
    let text = "Send as user. The message is filtered, archived and delivered like one from the user's own client.";
    declarations
        .define("message.send-as", "POST /users/{account}/messages", Role::Administrator, text, send_direct)
        .allow_back_end_chat();
    let text = "Send to room. The sender is a user, who need not have joined, or the room itself.";
    declarations
        .define("room.send", "POST /rooms/{room}/messages", Role::Administrator, text, send_to_room)
        .allow_back_end_chat();
    declarations.define_due_job(NAME, idempotency::PRUNE_INTERVAL, idempotency::hosts_with_keys, idempotency::prune);
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct Content {
    /// The text.
    #[schemars(extend("x-private" = true))]
    body: Option<Prose>,
    /// Your app's own data: a JSON object or array (XEP-0335).
    #[schemars(extend("x-private" = true, "x-json" = true))]
    custom: Option<Value>,
    /// The URL of an attached file. It is also the text of a message that has none.
    #[schemars(extend("x-private" = true))]
    file_url: Option<String>,
    /// Further XML elements of the message, each with its namespace.
    #[schemars(extend("x-private" = true))]
    payload: Option<Prose>,
    /// Up to 255 bytes that identify the request within the domain. For 24 hours, a repeat gets the same answer and
    /// sends nothing.
    #[schemars(extend("x-private" = true, "x-header" = "Idempotency-Key"))]
    idempotency_key: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
struct DirectMessage {
    /// The sender, as user@domain.
    account: Account,
    /// The recipient, as user@domain, at this server or another.
    #[schemars(extend("x-scope" = false))]
    to: Account,
    #[serde(flatten)]
    content: Content,
}

#[derive(Deserialize, JsonSchema)]
struct RoomMessage {
    /// The room's address.
    room: Room,
    /// The sender, as user@domain. Default: the room itself.
    #[schemars(extend("x-scope" = true))]
    from: Option<Account>,
    /// The nickname of a sender who has none in the room. Default: the user name.
    #[schemars(extend("x-private" = true))]
    nick: Option<String>,
    #[serde(flatten)]
    content: Content,
}

#[derive(Serialize, JsonSchema)]
#[schemars(transform = print_only_first_field)]
pub(super) struct Sent {
    /// The message's id and origin id.
    id: String,
    /// When the server first got the request.
    time: Time,
}

async fn send_direct(call: CommandContext, DirectMessage { account, to, content }: DirectMessage) -> Result<Sent> {
    call.require_host(account.domain())?;
    let host = enabled_host(&call, &account)?;
    if call.engine().routes().kind(to.domain()) == Some(vesta_engine::DomainKind::Service) {
        let error =
            invalid!("recipient-not-user", "{to} is not a user; for a room, use POST /rooms/{{room}}/messages", to);
        return Err(error.at("to"));
    }
    send(&call, &host, Draft::new(MessageType::Chat, account.0, to.0), content).await
}

async fn send_to_room(call: CommandContext, RoomMessage { room, from, nick, content }: RoomMessage) -> Result<Sent> {
    let host = enabled_host(&call, &room)?;
    if !call.services_of("muc", &host)?.contains(&room.to_domain()) {
        return Err(no_room(room));
    }
    if let Some(from) = &from {
        call.require_host(from.domain())?;
        enabled_host(&call, from)?;
    } else if nick.is_some() {
        let error = invalid!("nick-without-sender", "nick needs from, because the room itself has no nickname");
        return Err(error.at("nick"));
    }
    let from = match from {
        Some(Account(user)) => user,
        None => room.0.clone(),
    };
    send(&call, &host, Draft { nick, ..Draft::new(MessageType::Groupchat, from, room.0) }, content).await
}

/// The virtual host of an account or room. Fails if the module is off there.
pub(super) fn enabled_host(call: &CommandContext, address: &BareJid) -> Result<String> {
    let engine = call.engine();
    let domain = address.domain();
    let host = engine.host_of(domain).ok_or_else(|| no_domain(domain))?;
    if !engine.hooks(host).is_some_and(|hooks| hooks.has_module(NAME)) {
        let notice = notice!(
            "back-end-disabled",
            "sending through the API is off at {host}; set modules.{NAME}.enabled = true",
            host
        );
        return Err(ErrorKind::Conflict.because(notice));
    }
    Ok(host.to_owned())
}

/// Validates `content`, adds it to `draft`, sends the message, and counts the outcome.
pub(super) async fn send(call: &CommandContext, host: &str, mut draft: Draft, content: Content) -> Result<Sent> {
    draft.body = content.body.map(|Prose(text)| text).unwrap_or_default();
    draft.payload = content.payload.map(|Prose(text)| text).unwrap_or_default();
    if let Some(custom) = content.custom {
        add_custom_data(&mut draft, custom)?;
    }
    if let Some(url) = content.file_url.filter(|it| !it.is_empty()) {
        attach_file(&mut draft, url)?;
    }
    let outcome = idempotency::send_once(call, host, &draft, content.idempotency_key.as_deref()).await;
    let event = match &outcome {
        Ok(attempt) if attempt.is_repeat => "replayed",
        Ok(_) => "sent",
        Err(error) if error.kind == ErrorKind::Unavailable => "failed",
        Err(_) => "refused",
    };
    call.count_event(NAME, event);
    outcome.map(|attempt| Sent { id: attempt.message_id, time: Time(attempt.first_started_at.0) })
}

/// Validates the app's own JSON, and adds it to the draft (XEP-0335).
fn add_custom_data(draft: &mut Draft, mut custom: Value) -> Result<()> {
    if !is_custom_data(&custom) {
        return Err(invalid!(
            "custom-invalid",
            "custom must be a JSON object or array, at most 32 levels deep and without the key $notice"
        )
        .at("custom"));
    }
    // Some languages order the keys differently in each attempt. Sorting keeps the fingerprint of a repeat the same.
    custom.sort_all_objects();
    draft.elements.push(Element::new(ns::JSON, "json").with_text(custom.to_string()));
    Ok(())
}

/// Validates a file's URL, and adds it to the draft. The URL also becomes the body of a draft that has none.
fn attach_file(draft: &mut Draft, url: String) -> Result<()> {
    let after_scheme = url.strip_prefix("https://").or(url.strip_prefix("http://"));
    let is_valid = after_scheme.is_some_and(|rest| !rest.is_empty() && !rest.contains(char::is_whitespace));
    if !is_valid {
        return Err(invalid!("file-url-invalid", "file_url must begin with https:// or http://, and have no spaces")
            .at("file_url"));
    }
    let url_element = Element::new(ns::OUT_OF_BAND, "url").with_text(&url);
    draft.elements.push(Element::new(ns::OUT_OF_BAND, "x").with_child(url_element));
    if draft.body.is_empty() {
        draft.body = url;
    }
    Ok(())
}
