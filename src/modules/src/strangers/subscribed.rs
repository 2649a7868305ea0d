//! Recognizes the pubsub events that an account has asked for, so that a policy against strangers lets them pass.
//!
//! A local node has events only for those who have subscribed, or whom its owner was permitted to subscribe. Another
//! server can send any event, so the account's subscriptions there are recorded.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{Contact, Context, Flow, Hook, Hooks, Order};
use vesta_engine::store::Change;
use vesta_engine::{DomainKind, StoreError};
use vesta_xmpp::{Envelope, IqType, Jid, StanzaType, ns};

use crate::entity::{hash_name, payload_of};

/// Has a line for each subscription, oldest first: the hash of the service's address, and the hash of the node's name.
const SUBSCRIPTIONS_KEY: &str = "remote-subscriptions";
/// A further subscription replaces the oldest one.
const SUBSCRIPTIONS_MAX: usize = 1_000;

pub(super) fn register(hooks: &mut Hooks) {
    hooks.outbound_contact(Order::Copies, Arc::new(Recorder));
}

/// Whether a stanza is an event from a node to which the account is subscribed.
pub(super) async fn is_subscribed_event(context: &mut Context<'_>, stanza: &Envelope) -> Result<bool, StoreError> {
    let Some(sender) = &stanza.from else { return Ok(false) };
    if !is_event(stanza) {
        return Ok(false);
    }
    if context.routes.is_host(sender.domain()) {
        // A local client's stanzas come from a full JID, so only a personal node sends from a bare one.
        return Ok(!sender.is_full());
    }
    // The node is not compared, because a collection's events name the nodes within it.
    let service = hash_name(sender.as_str());
    Ok(read_subscriptions(context).await?.iter().any(|line| line.starts_with(&service)))
}

fn is_event(stanza: &Envelope) -> bool {
    matches!(stanza.kind, StanzaType::Message(_))
        && stanza.to_element().is_ok_and(|message| message.child(ns::PUBSUB_EVENT, "event").is_some())
}

async fn read_subscriptions(context: &mut Context<'_>) -> Result<Vec<String>, StoreError> {
    let stored = context.read_value(SUBSCRIPTIONS_KEY).await?.unwrap_or_default();
    Ok(String::from_utf8_lossy(&stored).lines().map(str::to_owned).collect())
}

/// Records a request to `service`, if it subscribes or unsubscribes.
async fn record(context: &mut Context<'_>, service: &Jid, request: &Envelope) -> Result<(), StoreError> {
    let Some(pubsub) = payload_of(request) else { return Ok(()) };
    let Some(action) = pubsub.child(ns::PUBSUB, "subscribe").or(pubsub.child(ns::PUBSUB, "unsubscribe")) else {
        return Ok(());
    };
    let node = action.attribute("node").unwrap_or_default();
    let subscription = format!("{} {}", hash_name(service.as_str()), hash_name(node));

    let stored = read_subscriptions(context).await?;
    let mut subscriptions = stored.clone();
    subscriptions.retain(|line| *line != subscription);
    if action.name() == "subscribe" {
        subscriptions.push(subscription);
    }
    if subscriptions.len() > SUBSCRIPTIONS_MAX {
        tracing::info!(account = %context.account.jid, "too many remote subscriptions; the oldest is forgotten");
        subscriptions.remove(0);
    }
    if subscriptions == stored {
        return Ok(());
    }
    context.write(vec![Change::DataPut { key: SUBSCRIPTIONS_KEY.into(), value: subscriptions.join("\n").into() }]).await
}

struct Recorder;

#[async_trait]
impl Hook<Contact> for Recorder {
    fn applies(&self, event: &Contact) -> bool {
        let is_pubsub = event.stanza.payload.as_ref().is_some_and(|payload| &*payload.namespace == ns::PUBSUB);
        event.stanza.kind == StanzaType::Iq(IqType::Set) && is_pubsub
    }

    async fn on(&self, context: &mut Context<'_>, event: &mut Contact) -> Flow {
        let Some(service) = &event.stanza.to else { return Flow::Continue };
        let kind = context.domain_kind(service.domain());
        if matches!(kind, Some(DomainKind::Host | DomainKind::Service)) {
            return Flow::Continue;
        }
        // An unrecorded subscription would succeed and never deliver an event, so the request fails instead.
        match record(context, service, &event.stanza).await {
            Ok(()) => Flow::Continue,
            Err(error) => Flow::Reject(error.into()),
        }
    }
}
