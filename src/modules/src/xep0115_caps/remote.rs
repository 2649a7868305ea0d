//! Tracks the capabilities of contacts on other servers, from the presence that they send to an account. These are
//! cached, not stored.

use std::collections::HashMap;
use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Flow, Hook, Interceptor, IqResponse};
use vesta_xmpp::{Element, Envelope, Flags, IqType, Jid, PresenceType, StanzaType, ns};

use super::hashes::AdvertisedCaps;
use super::{
    Capabilities, DISCO_TIMEOUT, InterestListener, Interests, info_from_response, interests_from_disco_info,
    storage_key,
};

/// Maximum number of remote resources tracked per account. Further ones are treated as unknown.
const TRACKED_RESOURCES_MAX: usize = 1_024;

/// The available resources of the account's remote contacts.
#[derive(Default)]
struct RemoteResources(HashMap<Jid, ResourceCaps>);

struct ResourceCaps {
    /// The disco node that the resource advertises.
    node: String,
    /// The PEP nodes from which the resource wants notifications. `None` until they are known.
    interests: Option<Interests>,
}

/// The addresses that get a node's notification for a remote contact: the resources that want it, or the bare JID if no
/// resource is known (XEP-0163 §4.3.2).
pub(crate) fn notification_recipients(context: &Context<'_>, contact: &Jid, node: &str) -> Vec<Jid> {
    let all = context.account.cached::<RemoteResources>().into_iter().flat_map(|resources| &resources.0);
    let mut contact_resources = all.filter(|(resource, _)| resource.bare_str() == contact.as_str()).peekable();
    if contact_resources.peek().is_none() {
        return vec![contact.clone()];
    }
    contact_resources
        .filter(|(_, caps)| caps.interests.as_ref().is_some_and(|it| it.contains(node)))
        .map(|(resource, _)| resource.clone())
        .collect()
}

/// Applies `change` to the account's cached resources. An empty map is not cached again.
fn update_resources<T>(context: &mut Context<'_>, change: impl FnOnce(&mut HashMap<Jid, ResourceCaps>) -> T) -> T {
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
    /// Tracks a resource that is new or has changed its capabilities. Looks them up, or queries the resource.
    async fn handle_available(&self, context: &mut Context<'_>, resource: &Jid, advertised_caps: AdvertisedCaps) {
        let is_new = update_resources(context, |resources| {
            let is_new = match resources.get(resource) {
                Some(known) => known.node != advertised_caps.node,
                None => resources.len() < TRACKED_RESOURCES_MAX,
            };
            if is_new {
                resources
                    .insert(resource.clone(), ResourceCaps { node: advertised_caps.node.clone(), interests: None });
            }
            is_new
        });
        if !is_new {
            return;
        }
        let Self(capabilities, _) = self;
        if let Some(interests) = capabilities.find_interests(context, &advertised_caps).await {
            return self.record_interests(context, resource, &advertised_caps, interests).await;
        }
        let query = Element::new(ns::DISCO_INFO, "query").with("node", &advertised_caps.node);
        let handler = Arc::new(CapsQuery { tracker: self.clone(), resource: resource.clone(), advertised_caps });
        if context.request(IqType::Get, resource.clone(), &query, DISCO_TIMEOUT, handler).is_err() {
            update_resources(context, |resources| resources.remove(resource));
        }
    }

    /// Stores a resource's interests and tells the listener, unless the resource has meanwhile gone offline or
    /// advertised other capabilities.
    async fn record_interests(
        &self,
        context: &mut Context<'_>,
        resource: &Jid,
        advertised: &AdvertisedCaps,
        interests: Interests,
    ) {
        let is_current = update_resources(context, |resources| {
            let Some(known) = resources.get_mut(resource) else { return false };
            if known.node != advertised.node {
                return false;
            }
            known.interests = Some(interests.clone());
            true
        });
        if is_current {
            let Self(_, listener) = self;
            listener.on_contact_interests(context, resource, &interests).await;
        }
    }
}

#[async_trait]
impl Interceptor for RemoteCapsTracker {
    fn applies(&self, context: &Context<'_>, stanza: &Envelope) -> bool {
        let is_remote =
            |from: &Jid| from.is_full() && context.domain_kind(from.domain()).is_some_and(|kind| !kind.is_local());
        // Only presence from another server to an account is tracked. A room's occupant (`MUC_USER`) is no contact.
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
            Some(advertised) if context.presence_is_visible_to(from).await.unwrap_or(false) => {
                self.handle_available(context, from, advertised).await
            }
            // The resource is offline or advertises nothing, or its user may not see the account's presence.
            _ => {
                update_resources(context, |resources| resources.remove(from));
            }
        }
        // The tracker only observes the presence, which is still delivered.
        false
    }
}

/// A pending disco#info query to a remote resource.
struct CapsQuery {
    tracker: RemoteCapsTracker,
    resource: Jid,
    advertised_caps: AdvertisedCaps,
}

#[async_trait]
impl Hook<IqResponse> for CapsQuery {
    async fn on(&self, context: &mut Context<'_>, response: &mut IqResponse) -> Flow {
        let Some(info) = info_from_response(response) else {
            update_resources(context, |resources| resources.remove(&self.resource));
            return Flow::Continue;
        };
        let interests = interests_from_disco_info(&info);
        if let Some(key) = self.advertised_caps.cache_key()
            && self.advertised_caps.is_verified_by(&info)
        {
            let RemoteCapsTracker(capabilities, _) = &self.tracker;
            capabilities.add_to_cache(storage_key(&key), interests.clone());
        }
        self.tracker.record_interests(context, &self.resource, &self.advertised_caps, interests).await;
        Flow::Continue
    }
}
