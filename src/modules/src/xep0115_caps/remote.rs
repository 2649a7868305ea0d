//! Tracks the capabilities of contacts on other servers, from the presence that they send to an account. These are cached, not stored.

use std::collections::HashMap;
use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Flow, Hook, Interceptor, IqResponse};
use vesta_xmpp::payload::disco::Info;
use vesta_xmpp::{Element, Envelope, Flags, IqType, Jid, PresenceType, StanzaType, ns};

use super::hashes::Advertised;
use super::{Capabilities, Interests, Listener, PREFIX, TIMEOUT, interests_in};
use crate::entity::hashed;

/// Maximum number of remote resources tracked per account. Further ones are treated as unknown.
const RESOURCES_MAX: usize = 1_024;

/// Each available resource with its disco node, and its interests once they are known.
#[derive(Default)]
struct Resources(HashMap<Jid, (String, Option<Interests>)>);

/// The addresses that get a node's notification for a remote contact: the resources that want it, or the bare JID if no resource is known
/// (XEP-0163 §4.3.2).
pub(crate) fn recipients(context: &Context<'_>, contact: &Jid, node: &str) -> Vec<Jid> {
    let all = context.account.cached::<Resources>().into_iter().flat_map(|resources| &resources.0);
    let mut own = all.filter(|(resource, _)| resource.bare_str() == contact.as_str()).peekable();
    if own.peek().is_none() {
        return vec![contact.clone()];
    }
    own.filter(|(_, (_, interests))| interests.as_ref().is_some_and(|it| it.contains(node)))
        .map(|(resource, _)| resource.clone())
        .collect()
}

fn change<T>(context: &mut Context<'_>, change: impl FnOnce(&mut HashMap<Jid, (String, Option<Interests>)>) -> T) -> T {
    let mut resources = context.account.take_cached::<Resources>().unwrap_or_default();
    let result = change(&mut resources.0);
    if !resources.0.is_empty() {
        context.account.cache(resources);
    }
    result
}

/// Watches remote contacts' presence, and reports their interests to the listener.
#[derive(Clone)]
pub(crate) struct Tracker(pub(crate) Arc<Capabilities>, pub(crate) Arc<dyn Listener>);

impl Tracker {
    async fn available(&self, context: &mut Context<'_>, resource: &Jid, advertised: Advertised) {
        let is_news = change(context, |resources| {
            let is_news =
                resources.get(resource).map_or(resources.len() < RESOURCES_MAX, |(node, _)| *node != advertised.node);
            if is_news {
                resources.insert(resource.clone(), (advertised.node.clone(), None));
            }
            is_news
        });
        if !is_news {
            return;
        }
        if let Some(interests) = self.0.find(context, &advertised).await {
            return self.learn(context, resource, &advertised, interests).await;
        }
        let query = Element::new(ns::DISCO_INFO, "query").with("node", &advertised.node);
        let handler = Arc::new(Query { tracker: self.clone(), resource: resource.clone(), advertised });
        if context.request(IqType::Get, resource.clone(), &query, TIMEOUT, handler).is_err() {
            change(context, |resources| resources.remove(resource));
        }
    }

    async fn learn(&self, context: &mut Context<'_>, resource: &Jid, advertised: &Advertised, interests: Interests) {
        let is_current = change(context, |resources| {
            let known = resources.get_mut(resource).filter(|(node, _)| *node == advertised.node);
            known.map(|(_, known)| *known = Some(interests.clone())).is_some()
        });
        if is_current {
            self.1.contact_interested(context, resource, &interests).await;
        }
    }
}

#[async_trait]
impl Interceptor for Tracker {
    fn applies(&self, context: &Context<'_>, stanza: &Envelope) -> bool {
        let is_remote =
            |from: &Jid| from.is_full() && context.domain_kind(from.domain()).is_some_and(|kind| !kind.is_local());
        matches!(stanza.kind, StanzaType::Presence(PresenceType::Available | PresenceType::Unavailable))
            && stanza.from.as_ref().is_some_and(|from| from.domain() != context.host.domain && is_remote(from))
            && !stanza.flags.has(Flags::MUC_USER)
            && context.account.jid.local().is_some()
    }

    async fn take(&self, context: &mut Context<'_>, stanza: &Envelope) -> bool {
        let Some(from) = &stanza.from else { return false };
        let is_available = stanza.kind == StanzaType::Presence(PresenceType::Available);
        match stanza.to_element().ok().filter(|_| is_available).and_then(|it| Advertised::of(&it)) {
            Some(advertised) if context.presence_is_visible_to(from).await.is_ok_and(|it| it) => {
                self.available(context, from, advertised).await
            }
            _ => drop(change(context, |resources| resources.remove(from))),
        }
        false
    }
}

struct Query {
    tracker: Tracker,
    resource: Jid,
    advertised: Advertised,
}

#[async_trait]
impl Hook<IqResponse> for Query {
    async fn on(&self, context: &mut Context<'_>, response: &mut IqResponse) -> Flow {
        let result = response.stanza.as_ref().filter(|stanza| stanza.kind == StanzaType::Iq(IqType::Result));
        let Some(info) = result.and_then(|stanza| Info::parse(&stanza.payload_element().ok()??).ok()) else {
            change(context, |resources| resources.remove(&self.resource));
            return Flow::Continue;
        };
        let interests = interests_in(&info);
        if let Some(key) = self.advertised.key().filter(|_| self.advertised.is_verified_by(&info)) {
            self.tracker.0.share([PREFIX, &hashed(&key)].concat(), interests.clone());
        }
        self.tracker.learn(context, &self.resource, &self.advertised, interests).await;
        Flow::Continue
    }
}
