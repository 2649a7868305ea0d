//! XEP-0115 and XEP-0390: Entity Capabilities.
//!
//! Advertises the server's own capabilities in the stream features, and finds out from which PEP nodes a session wants
//! notifications. The lookup tries the account's cache, the router's cache, the database, and finally the client
//! itself. A client's answer enters the router's cache and the database only if it matches the advertised hash.

mod hashes;
pub(crate) mod remote;

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use vesta_engine::hooks::{Activity, Context, DiscoNodes, Flow, Hook, Hooks, IqAnswer, IqRequest, IqResponse, Scope};
use vesta_engine::module::{Module, Spec, Status};
use vesta_engine::store::Change;
use vesta_engine::{Session, StoreError};
use vesta_xmpp::payload::disco::Info;
use vesta_xmpp::{Element, IqType, StanzaType, ns};

use crate::entity::hash_name;
use crate::manifest::{Manifest, SettingsPlace};
use crate::xep0030_disco;
use hashes::AdvertisedCaps;

pub use crate::switch::Switch as Config;

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "pubsub", section: "pep", rank: 2 }])
        .with_events(&["queried", "unverified"]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 115,
    title: "Entity Capabilities",
    version: "1.6.0",
    status: Status::Complete,
    since: "0.1.1",
    note: "",
};
const CAPS2_SPEC: Spec = Spec {
    number: 390,
    title: "Entity Capabilities 2.0",
    version: "0.3.2",
    status: Status::Partial,
    since: "0.1.1",
    note: "SHA-256 and SHA-512. Optional and missing: gratuitous capabilities",
};

const SERVER_CAPS_NODE: &str = "urn:vesta:server";
const KEY_PREFIX: &str = "caps:";
const DISCO_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of hashes in a router's cache, which is emptied when it is full.
const CACHED_HASHES_MAX: usize = 4_096;
/// Maximum number of hashes that one account stores in the database.
const STORED_HASHES_MAX: usize = 8;
const NOTIFY_NODES_MAX: usize = 128;
const NODE_NAME_BYTES_MAX: usize = 256;

/// The PEP nodes from which a session wants notifications (its `+notify` features).
pub(crate) type Interests = Arc<BTreeSet<String>>;

/// Receives the PEP nodes whose notifications a session has newly requested.
#[async_trait]
pub(crate) trait InterestListener: Send + Sync {
    async fn on_session_interests(&self, context: &mut Context<'_>, session: &Session, nodes: Vec<&String>);

    /// Reports the nodes whose notifications a resource of a remote contact has requested.
    async fn on_contact_interests(&self, context: &mut Context<'_>, resource: &vesta_xmpp::Jid, nodes: &Interests);
}

/// The entity capabilities module.
#[derive(Default)]
pub struct Capabilities {
    cache: Mutex<HashMap<String, Interests>>,
}

/// The account's sessions that advertise capabilities.
#[derive(Default)]
struct SessionCapsList(Vec<SessionCaps>);

struct SessionCaps {
    session_id: u64,
    /// The disco node that the session advertises ([`AdvertisedCaps::node`]).
    node: String,
    /// The PEP nodes from which the session wants notifications. While a disco#info query to the client is pending, the
    /// previous set stays in effect.
    interests: Interests,
}

impl Module for Capabilities {
    fn name(&self) -> &'static str {
        "caps"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC, CAPS2_SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.server.feature(ns::CAPS).feature(hashes::CAPS2_NAMESPACE);
        // This module is registered last, so the server's list of features is complete.
        let Ok(info) = Info::parse(&xep0030_disco::info_element(&hooks.server)) else { return };
        let (features, nodes): (Vec<_>, _) = hashes::build_caps_elements(SERVER_CAPS_NODE, &info).into_iter().unzip();
        for feature in features {
            hooks.stream_feature(feature);
        }
        hooks.nodes.push(Arc::new(ServerCapsNodes(nodes)));
    }
}

/// The disco nodes under which the server advertises its own capabilities.
struct ServerCapsNodes(Vec<String>);

#[async_trait]
impl DiscoNodes for ServerCapsNodes {
    async fn node(&self, context: &mut Context<'_>, request: &IqRequest<'_>, query: &Element) -> IqAnswer {
        let is_own = |node: &&str| {
            request.scope == Scope::Server && query.namespace() == ns::DISCO_INFO && self.0.iter().any(|it| it == node)
        };
        Ok(query
            .attribute("node")
            .filter(is_own)
            .map(|node| xep0030_disco::info_element(&context.hooks.server).with("node", node)))
    }
}

/// The key of a feature set in the router's cache and in the database.
fn storage_key(cache_key: &str) -> String {
    [KEY_PREFIX, &hash_name(cache_key)].concat()
}

/// The disco#info in a client's response. `None` after a timeout or an error, or if the result is malformed.
fn info_from_response(response: &IqResponse) -> Option<Info> {
    let result = response.stanza.as_ref().filter(|stanza| stanza.kind == StanzaType::Iq(IqType::Result))?;
    let payload = result.payload_element().ok()??;
    Info::parse(&payload).ok()
}

fn advertised_caps(session: &Session) -> Option<AdvertisedCaps> {
    let presence = &session.available.as_ref()?.stanza;
    // A presence without a payload advertises nothing, and need not be parsed.
    presence.payload.as_ref()?;
    AdvertisedCaps::parse(&presence.to_element().ok()?)
}

fn session_caps<'a>(context: &'a Context<'_>, session: u64) -> Option<&'a SessionCaps> {
    context.account.cached::<SessionCapsList>()?.0.iter().find(|cached_caps| cached_caps.session_id == session)
}

/// Replaces a session's cached capabilities, and removes those of sessions that have ended.
fn set_session_caps(context: &mut Context<'_>, session: u64, cached_caps: Option<SessionCaps>) {
    let mut sessions = match context.account.take_cached::<SessionCapsList>() {
        Some(sessions) => sessions,
        None if cached_caps.is_some() => SessionCapsList::default(),
        None => return,
    };
    let bound = context.sessions();
    sessions.0.retain(|it| it.session_id != session && bound.iter().any(|bound| bound.key.number == it.session_id));
    sessions.0.extend(cached_caps);
    sessions.0.shrink_to_fit();
    context.account.cache(sessions);
}

impl Capabilities {
    fn cache(&self) -> MutexGuard<'_, HashMap<String, Interests>> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add_to_cache(&self, key: String, interests: Interests) {
        let mut cache = self.cache();
        if cache.len() >= CACHED_HASHES_MAX {
            cache.clear();
        }
        cache.insert(key, interests);
    }

    /// Whether an available session wants a node's notifications. If its client must be queried, `listener` gets the
    /// result later.
    pub(crate) async fn wants_notifications_for(
        self: &Arc<Self>,
        context: &mut Context<'_>,
        session: &Session,
        node: &str,
        listener: Arc<dyn InterestListener>,
    ) -> bool {
        if session_caps(context, session.key.number).is_none() {
            self.resolve_interests(context, session, Interests::default(), listener).await;
        }
        session_caps(context, session.key.number).is_some_and(|cached_caps| cached_caps.interests.contains(node))
    }

    /// Handles a session's presence. `listener` gets the newly requested nodes, immediately or when the client has
    /// answered.
    pub(crate) async fn handle_session_presence(
        self: &Arc<Self>,
        context: &mut Context<'_>,
        session: &Session,
        is_initial: bool,
        listener: Arc<dyn InterestListener>,
    ) {
        // After initial presence, all of the session's interests count as new.
        let before = if is_initial { None } else { session_caps(context, session.key.number) };
        let is_unchanged =
            before.is_some_and(|before| advertised_caps(session).is_none_or(|now| now.node == before.node));
        if is_unchanged {
            return;
        }
        let before = before.map(|cached_caps| cached_caps.interests.clone()).unwrap_or_default();
        if let Some(current_interests) =
            self.resolve_interests(context, session, before.clone(), listener.clone()).await
        {
            listener.on_session_interests(context, session, current_interests.difference(&before).collect()).await;
        }
    }

    /// Looks up the interests of a session, caches them for the session, and returns them.
    ///
    /// Returns `None` if the session advertises no capabilities, or if they are unknown. For unknown capabilities, the
    /// client is queried, `before` stays in effect meanwhile, and `listener` gets the answer.
    async fn resolve_interests(
        self: &Arc<Self>,
        context: &mut Context<'_>,
        session: &Session,
        before: Interests,
        listener: Arc<dyn InterestListener>,
    ) -> Option<Interests> {
        let number = session.key.number;
        let Some(advertised) = advertised_caps(session) else {
            set_session_caps(context, number, None);
            return None;
        };
        let found = self.find_interests(context, &advertised).await;
        let cached_caps = SessionCaps {
            session_id: number,
            node: advertised.node.clone(),
            interests: found.clone().unwrap_or(before),
        };
        if found.is_some() {
            set_session_caps(context, number, Some(cached_caps));
            return found;
        }
        let query = Element::new(ns::DISCO_INFO, "query").with("node", &advertised.node);
        let handler =
            Arc::new(CapsQuery { caps: self.clone(), session_id: number, advertised_caps: advertised, listener });
        context.count_event("caps", "queried", 1);
        let is_requested =
            context.request(IqType::Get, session.jid.clone().into(), &query, DISCO_TIMEOUT, handler).is_ok();
        // If the query could not be sent, nothing is cached, so that the next lookup tries again.
        set_session_caps(context, number, is_requested.then_some(cached_caps));
        None
    }

    /// Looks up advertised capabilities in the router's cache, and then in the database if that is reachable.
    async fn find_interests(&self, context: &Context<'_>, advertised: &AdvertisedCaps) -> Option<Interests> {
        let key = storage_key(&advertised.cache_key()?);
        let cached = self.cache().get(&key).cloned();
        if cached.is_some() || context.store().is_away() {
            return cached;
        }
        // Any account's copy will do, because only verified capabilities are stored.
        let after = None;
        let limit = 1;
        let (_, value) = match context.store().data_by_account(&context.host.domain, &key, after, limit).await {
            Ok(mut rows) => rows.pop()?,
            Err(error) => {
                tracing::debug!(%error, "cannot look up capabilities; asking the client");
                return None;
            }
        };
        let interests = Interests::new(String::from_utf8_lossy(&value).lines().map(str::to_owned).collect());
        self.add_to_cache(key, interests.clone());
        Some(interests)
    }

    /// Stores verified capabilities with the account that has supplied them.
    async fn store_interests(
        &self,
        context: &Context<'_>,
        key: String,
        interests: &Interests,
    ) -> Result<(), StoreError> {
        self.add_to_cache(key.clone(), interests.clone());
        if context.store().is_away() {
            return Ok(());
        }
        let stored = context.store().data_with_prefix(&context.account.jid, KEY_PREFIX).await?;
        // Remove enough of the stored hashes to leave room for the new one.
        let mut changes: Vec<_> =
            stored.into_iter().skip(STORED_HASHES_MAX - 1).map(|(key, _)| Change::DataRemove { key }).collect();
        changes.push(Change::DataPut {
            key,
            value: interests.iter().flat_map(|node| [node, "\n"]).collect::<String>().into(),
        });
        context.write(changes).await
    }
}

fn interests_from_disco_info(info: &Info) -> Interests {
    let nodes =
        hashes::notify_nodes(info).filter(|node| node.len() <= NODE_NAME_BYTES_MAX && !node.contains(['\n', '\r']));
    Interests::new(nodes.take(NOTIFY_NODES_MAX).map(str::to_owned).collect())
}

/// A pending disco#info query to a session.
struct CapsQuery {
    caps: Arc<Capabilities>,
    session_id: u64,
    advertised_caps: AdvertisedCaps,
    listener: Arc<dyn InterestListener>,
}

#[async_trait]
impl Hook<IqResponse> for CapsQuery {
    async fn on(&self, context: &mut Context<'_>, response: &mut IqResponse) -> Flow {
        let session = context.sessions().into_iter().find(|session| session.key.number == self.session_id);
        let before = session_caps(context, self.session_id)
            .filter(|cached_caps| cached_caps.node == self.advertised_caps.node)
            .map(|cached_caps| cached_caps.interests.clone());
        // The answer is obsolete if the session has ended, or has advertised other capabilities since the query.
        let (Some(session), Some(before)) = (session, before) else { return Flow::Continue };
        let Some(info) = info_from_response(response) else {
            // A detached client could not answer, so it is queried again at the next notification.
            if context.activity(&session) == Activity::Detached {
                set_session_caps(context, self.session_id, None);
            }
            return Flow::Continue;
        };
        let interests = interests_from_disco_info(&info);
        match self.advertised_caps.cache_key() {
            Some(key) if self.advertised_caps.is_verified_by(&info) => {
                if let Err(error) = self.caps.store_interests(context, storage_key(&key), &interests).await {
                    tracing::debug!(%error, "cannot store capabilities; other routers will ask the client");
                }
            }
            _ => context.count_event("caps", "unverified", 1),
        }
        set_session_caps(
            context,
            self.session_id,
            Some(SessionCaps {
                session_id: self.session_id,
                node: self.advertised_caps.node.clone(),
                interests: interests.clone(),
            }),
        );
        self.listener.on_session_interests(context, &session, interests.difference(&before).collect()).await;
        Flow::Continue
    }
}

/// The available sessions whose `+notify` features are cached, each with the PEP nodes that it wants.
pub(crate) fn interests_by_session(context: &Context<'_>) -> Vec<(Arc<Session>, Interests)> {
    let available = context.sessions().into_iter().filter(|session| session.available.is_some());
    available
        .filter_map(|session| {
            session_caps(context, session.key.number).map(|cached_caps| (session, cached_caps.interests.clone()))
        })
        .collect()
}
