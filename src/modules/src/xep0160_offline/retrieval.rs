//! XEP-0013: Flexible Offline Message Retrieval (version 1.3). A client lists, reads and removes its offline messages
//! itself.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use vesta_engine::hooks::{Context, DiscoNodes, Flow, Hook, Hooks, IqAnswer, IqRequest, IqResponder, Scope, Timer};
use vesta_engine::message_store::{StoredId, StoredQuery, View};
use vesta_engine::module::{Spec, Status};
use vesta_engine::{Session, Slot, StoreError};
use vesta_xmpp::payload::data_form::{Field, Form, FormKind};
use vesta_xmpp::payload::disco::{Identity, Info, Item, Items};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, Flags, StanzaError, ns};

use crate::refusal::respond;

pub(super) const SPEC: Spec = Spec {
    number: 13,
    title: "Flexible Offline Message Retrieval",
    version: "1.3",
    status: Status::Complete,
    since: "0.1.3",
    note: "",
};

const NAMESPACE: &str = "http://jabber.org/protocol/offline";
const PAGE_SIZE: usize = 64;
const OFFLINE_QUERY: StoredQuery = StoredQuery {
    view: View::Waiting,
    peer: None,
    after: None,
    before: None,
    ids: None,
    limit: PAGE_SIZE as u32,
    backwards: false,
};
/// The pause while a client's outbox is full.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// A transfer fails after this many pauses without progress.
const RETRIES_MAX: u32 = 600;

struct Retrieval;

pub(super) fn register(hooks: &mut Hooks) {
    hooks.server.feature(NAMESPACE);
    hooks.nodes.push(Arc::new(Retrieval));
    hooks.iq_namespace(NAMESPACE, Arc::new(Retrieval));
}

/// The `node` that identifies a message to the client. It is padded with zeros, so that nodes sort by arrival.
fn node_of(id: StoredId) -> String {
    format!("{:020}", id.0)
}

/// Reads one page of offline messages. A message is `None` if the engine cannot parse it for delivery.
async fn read(context: &mut Context<'_>, query: &StoredQuery) -> Result<Vec<(StoredId, Option<Envelope>)>, StoreError> {
    context.load_message_store().await?;
    context.load_former_names().await?;
    let page = context.store().log_page(&context.account.jid, query).await?;
    Ok(page.iter().map(|it| (it.id, context.parse_offline_message(it))).collect())
}

/// Stops the automatic delivery of offline messages to the requesting session, and returns that session. Waits for the
/// account's pending writes, so that the following reads find all offline messages.
async fn begin<'a>(context: &Context<'a>, request: &IqRequest<'_>) -> Result<&'a Arc<Session>, StanzaError> {
    if request.scope == Scope::OtherAccount {
        return Err(Condition::Forbidden.into());
    }
    let session = context.session.ok_or(Condition::Forbidden)?;
    context.set_slot(session, Slot::FETCHES_OFFLINE_MESSAGES, Some(Default::default())).await?;
    context.wait_for_writes().await?;
    Ok(session)
}

/// The id and the sender of each offline message. A corrupt or blocked message has no sender. One that only the
/// session's active privacy list hides is left out, because it waits for another session.
async fn headers(context: &mut Context<'_>, session: &Session) -> Result<Vec<(StoredId, Option<String>)>, StoreError> {
    let mut all = Vec::new();
    let mut query = OFFLINE_QUERY;
    loop {
        let page = read(context, &query).await?;
        // Only a full page has a successor.
        query.after = page.get(PAGE_SIZE - 1).map(|(id, _)| *id);
        for (id, message) in page {
            match message {
                Some(message) if context.session_may_receive(session, &message) => {
                    all.push((id, message.from.map(|it| it.to_string())));
                }
                Some(message) if context.may_receive_by_default(&message) => {}
                _ => all.push((id, None)),
            }
        }
        if query.after.is_none() {
            return Ok(all);
        }
    }
}

#[async_trait]
impl DiscoNodes for Retrieval {
    async fn node(&self, context: &mut Context<'_>, request: &IqRequest<'_>, query: &Element) -> IqAnswer {
        let node = query.attribute("node").map(str::to_owned);
        if node.as_deref() != Some(NAMESPACE) || request.scope == Scope::OtherAccount {
            return Ok(None);
        }
        let session = begin(context, request).await?;
        // Only the messages that the session may see have a sender.
        let headers = headers(context, session).await?.into_iter().filter(|(_, sender)| sender.is_some());
        if query.namespace() == ns::DISCO_ITEMS {
            let item = |(id, name)| Item { jid: context.account.jid.clone().into(), node: Some(node_of(id)), name };
            return Ok(Some(Items { node, items: headers.map(item).collect() }.to_element()));
        }
        let count = Field::new("number_of_messages", [headers.count().to_string()]);
        let identities = vec![Identity::new("automation", "message-list")];
        let forms = vec![Form::of_type(FormKind::Result, NAMESPACE).with(count)];
        Ok(Some(Info { node, identities, features: vec![NAMESPACE.into()], forms }.to_element()))
    }
}

#[async_trait]
impl IqResponder for Retrieval {
    async fn respond(&self, context: &mut Context<'_>, request: &IqRequest<'_>) {
        if let Err(error) = handle(context, request).await {
            respond(context, request.stanza, Err(error.into()));
        }
    }
}

/// Sends or removes the messages that a request names. Also responds to the request, unless it returns an error.
async fn handle(context: &mut Context<'_>, request: &IqRequest<'_>) -> Result<(), StanzaError> {
    let payload = request.payload()?;
    let session = begin(context, request).await?;
    // Openfire ignores the IQ's type, and older clients rely on that.
    let first_child = payload.children().next().map(|child| (child.name(), child.attribute("action")));
    let (ids, removes) = match first_child {
        Some(("item", action)) => {
            let removes = action == Some("remove");
            (named_ids(context, &payload, removes).await?, removes)
        }
        Some((verb @ ("fetch" | "purge"), _)) => {
            let all_ids = headers(context, session).await?.into_iter().map(|(id, _)| id).collect();
            let removes = verb == "purge";
            (all_ids, removes)
        }
        _ => return Err(StanzaError::new(Condition::BadRequest).with_text("Send items, <fetch/> or <purge/>.")),
    };
    if removes {
        context.remove_offline_messages(&ids).await?;
        context.respond(request.stanza.result(None));
        return Ok(());
    }
    Transfer { request: request.stanza.clone(), session: session.clone(), ids, retries: 0 }.run(context).await
}

/// The ids of the messages that the request's `<item/>` elements name. Fails unless all of these messages exist.
async fn named_ids(context: &Context<'_>, payload: &Element, removes: bool) -> Result<Vec<StoredId>, StanzaError> {
    let action = if removes { "remove" } else { "view" };
    let mut ids = Vec::new();
    for item in payload.children() {
        let malformed = || {
            StanzaError::new(Condition::BadRequest).with_text(format!("Each item needs a node and action='{action}'."))
        };
        if item.attribute("action") != Some(action) {
            return Err(malformed());
        }
        let node = item.attribute("node").ok_or_else(malformed)?;
        ids.push(StoredId(node.parse().map_err(|_| Condition::ItemNotFound)?));
    }
    ids.sort();
    ids.dedup();
    for ids in ids.chunks(PAGE_SIZE) {
        let query = StoredQuery { ids: Some(ids.to_vec()), ..OFFLINE_QUERY };
        if context.store().log_page(&context.account.jid, &query).await?.len() < ids.len() {
            return Err(Condition::ItemNotFound.into());
        }
    }
    Ok(ids)
}

/// Turns an offline message into the copy that a session is sent, labelled with the message's node.
fn copy_for_session(id: StoredId, mut message: Envelope) -> Result<Envelope, StanzaError> {
    const NO_STORED_ID: u64 = 0;

    // An `<offline/>` element that the sender has included could make the client remove another message.
    message.remove_children(|namespace, _| namespace == NAMESPACE).map_err(|_| Condition::InternalServerError)?;
    let item = Element::new(NAMESPACE, "item").with("node", node_of(id));
    message.append(&Element::new(NAMESPACE, "offline").with_child(item));
    // The message stays stored, so this copy is neither deduplicated nor stored again.
    message.set_stored_id(NO_STORED_ID);
    message.flags.set(Flags::SESSION_COPY);
    Ok(message)
}

/// Sends messages as fast as the client reads them, and then the request's result.
struct Transfer {
    request: Envelope,
    session: Arc<Session>,
    ids: Vec<StoredId>,
    retries: u32,
}

impl Transfer {
    async fn run(&self, context: &mut Context<'_>) -> Result<(), StanzaError> {
        for ids in self.ids.chunks(PAGE_SIZE) {
            if !context.has_capacity(self.session.key) {
                return self.continue_later(context, ids[0]);
            }
            for (id, message) in read(context, &StoredQuery { ids: Some(ids.to_vec()), ..OFFLINE_QUERY }).await? {
                let Some(message) = message.filter(|it| context.session_may_receive(&self.session, it)) else {
                    continue;
                };
                if !context.has_capacity(self.session.key) {
                    return self.continue_later(context, id);
                }
                context.deliver(self.session.key, copy_for_session(id, message)?);
            }
        }
        context.deliver(self.session.key, self.request.result(None));
        Ok(())
    }

    /// Schedules the rest of the transfer, from the message `next` on. Any progress resets the count of retries.
    fn continue_later(&self, context: &mut Context<'_>, next: StoredId) -> Result<(), StanzaError> {
        let ids = Vec::from_iter(self.ids.iter().copied().filter(|id| *id >= next));
        let has_progressed = ids.len() < self.ids.len();
        let retries = if has_progressed { 0 } else { self.retries + 1 };
        if retries > RETRIES_MAX {
            return Err(StanzaError::new(Condition::ResourceConstraint).with_text("The client has stopped reading."));
        }
        let rest = Self { request: self.request.clone(), session: self.session.clone(), ids, retries };
        context.call_after(RETRY_DELAY, Arc::new(rest))
    }
}

#[async_trait]
impl Hook<Timer> for Transfer {
    async fn on(&self, context: &mut Context<'_>, _: &mut Timer) -> Flow {
        if let Err(error) = self.run(context).await {
            respond(context, &self.request, Err(error.into()));
        }
        Flow::Continue
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transcript::{
        assert_iq_response, assert_receives, online_users, send_chat, send_iq, text_between, world,
    };

    #[test]
    fn messages_stay_stored_until_the_client_removes_them() {
        let world = world("");
        world.ensure_account("juliet@example.com");
        let senders = online_users(&world, ["romeo", "nurse"]);
        senders.iter().for_each(|it| send_chat(it, "juliet@example.com"));
        let juliet = world.connect("juliet@example.com/pc");
        let disco = |kind, pattern| {
            assert_iq_response(&juliet, "get", "", &format!("<query xmlns='{kind}' node='{NAMESPACE}'/>"), pattern)
        };
        let offline = |content: &str| format!("<offline xmlns='{NAMESPACE}'>{content}</offline>");
        let list = disco(ns::DISCO_ITEMS, "romeo@example.com/pc nurse@example.com/pc");
        let item =
            |action| offline(&format!("<item action='{action}' node='0{}'/>", text_between(&list, "node='0", '\'')));
        juliet.sends("<presence/>");
        send_chat(&senders[0], "juliet@example.com");
        assert_receives(&juliet, &["<presence", "words !<delay"]);
        send_iq(&juliet, "get", "", &item("view"));
        assert_receives(&juliet, &["romeo <offline <delay", "result"]);
        assert_iq_response(&juliet, "set", "", &item("remove"), "result");
        assert_iq_response(&juliet, "get", "", &item("view"), "item-not-found");
        assert_iq_response(&senders[0], "set", "juliet@example.com", &offline("<purge/>"), "forbidden");
        send_iq(&juliet, "get", "", &offline("<fetch/>"));
        assert_receives(&juliet, &["nurse <offline", "result"]);
        disco(ns::DISCO_INFO, "<value>1<");
        assert_iq_response(&juliet, "get", "", &offline("<purge/>"), "result");
        disco(ns::DISCO_INFO, "<value>0<");
    }
}
