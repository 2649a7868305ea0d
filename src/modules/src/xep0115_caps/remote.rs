//! Tracks the capabilities of contacts on other servers, from the presence that they send to an account. These are
//! cached, not stored.

use std::collections::HashMap;
use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Flow, Hook, Interceptor, IqResponse};
use vesta_xmpp::payload::disco::Info;
use vesta_xmpp::{Element, Envelope, Flags, IqType, Jid, PresenceType, StanzaType, ns};

use super::hashes::AdvertisedCaps;
use super::{Capabilities, DISCO_TIMEOUT, InterestListener, Interests, KEY_PREFIX, interests_from_disco_info};
use crate::entity::hash_name;

/// Maximum number of remote resources tracked per account. Further ones are treated as unknown.
const TRACKED_RESOURCES_MAX: usize = 1_024;

/// Each available remote resource with its disco node and, once known, the PEP nodes from which it wants notifications.
#[derive(Default)]
struct RemoteResources(HashMap<Jid, (String, Option<Interests>)>);

/// The addresses that get a node's notification for a remote contact: the resources that want it, or the bare JID if no
/// resource is known (XEP-0163 §4.3.2).
pub(crate) fn notification_recipients(context: &Context<'_>, contact: &Jid, node: &str) -> Vec<Jid> {
    let all = context.account.cached::<RemoteResources>().into_iter().flat_map(|resources| &resources.0);
    let mut contact_resources = all.filter(|(resource, _)| resource.bare_str() == contact.as_str()).peekable();
    if contact_resources.peek().is_none() {
        return vec![contact.clone()];
    }
    contact_resources
        .filter(|(_, (_, interests))| interests.as_ref().is_some_and(|it| it.contains(node)))
        .map(|(resource, _)| resource.clone())
        .collect()
}

fn update_resources<T>(
    context: &mut Context<'_>,
    change: impl FnOnce(&mut HashMap<Jid, (String, Option<Interests>)>) -> T,
) -> T {
    let mut resources = context.account.take_cached::<RemoteResources>().unwrap_or_default();
    let result = change(&mut resources.0);
    if !resources.0.is_empty() {
        context.account.cache(resources);
    }
    result
}

/// Watches remote contacts' presence, and tells the listener from which PEP nodes they want notifications.
#[derive(Clone)]
pub(crate) struct RemoteCapsTracker(pub(crate) Arc<Capabilities>, pub(crate) Arc<dyn InterestListener>);

impl RemoteCapsTracker {
    async fn handle_available(&self, context: &mut Context<'_>, resource: &Jid, advertised_caps: AdvertisedCaps) {
        let is_new = update_resources(context, |resources| {
            let is_new = match resources.get(resource) {
                Some((node, _)) => *node != advertised_caps.node,
                None => resources.len() < TRACKED_RESOURCES_MAX,
            };
            if is_new {
                resources.insert(resource.clone(), (advertised_caps.node.clone(), None));
            }
            is_new
        });
        if !is_new {
            return;
        }
        if let Some(interests) = self.0.find_interests(context, &advertised_caps).await {
            return self.record_interests(context, resource, &advertised_caps, interests).await;
        }
        let query = Element::new(ns::DISCO_INFO, "query").with("node", &advertised_caps.node);
        let handler = Arc::new(CapsQuery { tracker: self.clone(), resource: resource.clone(), advertised_caps });
        if context.request(IqType::Get, resource.clone(), &query, DISCO_TIMEOUT, handler).is_err() {
            update_resources(context, |resources| resources.remove(resource));
        }
    }

    async fn record_interests(
        &self,
        context: &mut Context<'_>,
        resource: &Jid,
        advertised: &AdvertisedCaps,
        interests: Interests,
    ) {
        let is_current = update_resources(context, |resources| {
            let Some((node, known_interests)) = resources.get_mut(resource) else { return false };
            if *node != advertised.node {
                return false;
            }
            *known_interests = Some(interests.clone());
            true
        });
        if is_current {
            self.1.on_contact_interests(context, resource, &interests).await;
        }
    }
}

#[async_trait]
impl Interceptor for RemoteCapsTracker {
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
        let presence = if is_available { stanza.to_element().ok() } else { None };
        match presence.and_then(|it| AdvertisedCaps::parse(&it)) {
            Some(advertised) if context.presence_is_visible_to(from).await.is_ok_and(|it| it) => {
                self.handle_available(context, from, advertised).await
            }
            _ => {
                update_resources(context, |resources| resources.remove(from));
            }
        }
        // The tracker only observes the presence, which is still delivered.
        false
    }
}

struct CapsQuery {
    tracker: RemoteCapsTracker,
    resource: Jid,
    advertised_caps: AdvertisedCaps,
}

#[async_trait]
impl Hook<IqResponse> for CapsQuery {
    async fn on(&self, context: &mut Context<'_>, response: &mut IqResponse) -> Flow {
        let result = response.stanza.as_ref().filter(|stanza| stanza.kind == StanzaType::Iq(IqType::Result));
        let Some(info) = result.and_then(|stanza| Info::parse(&stanza.payload_element().ok()??).ok()) else {
            update_resources(context, |resources| resources.remove(&self.resource));
            return Flow::Continue;
        };
        let interests = interests_from_disco_info(&info);
        if let Some(key) = self.advertised_caps.cache_key()
            && self.advertised_caps.is_verified_by(&info)
        {
            self.tracker.0.add_to_cache([KEY_PREFIX, &hash_name(&key)].concat(), interests.clone());
        }
        self.tracker.record_interests(context, &self.resource, &self.advertised_caps, interests).await;
        Flow::Continue
    }
}
