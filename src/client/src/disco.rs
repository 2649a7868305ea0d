//! Service discovery (XEP-0030) and entity capabilities (XEP-0115).

use std::collections::HashMap;

use futures_util::future::join_all;
pub use vesta_xmpp::payload::disco::{Identity, Info, Item, Items};
use vesta_xmpp::sasl::{Hash, encode_base64};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, Jid, ns};

use crate::extension::lock;
use crate::incoming::without_invalid_addresses;
use crate::{Client, Error};

const CAPS_NODE: &str = "urn:vesta:client";
const CACHED_CAPS_MAX: usize = 1_000;
const QUERIED_SERVICES_MAX: usize = 64;

/// The client's own disco info, and its cache of other clients' capabilities.
#[derive(Default)]
pub(crate) struct State {
    /// The client's own disco info and its capabilities hash. If `None`, the application answers disco requests itself.
    own_info: Option<(Info, String)>,
    /// The verified disco info of other clients, by capabilities hash.
    info_by_caps_hash: HashMap<String, Info>,
}

impl State {
    /// Answers a disco info request. Returns `None` if the application must answer it, as for a node of its own.
    pub(crate) fn answer_info_request(&self, request: &Envelope) -> Option<Envelope> {
        let (info, hash) = self.own_info.as_ref()?;
        let query = request.payload_element().ok().flatten()?;
        let node = query.attribute("node");
        if let Some(node) = node {
            if !node.starts_with(CAPS_NODE) {
                return None;
            }
            let names_current_hash = node.ends_with(hash);
            if !names_current_hash {
                return request.error(&Condition::ItemNotFound.into());
            }
        }
        let answer = Info { node: node.map(Into::into), ..info.clone() };
        Some(request.result(Some(&answer.to_element())))
    }

    /// Adds the client's capabilities hash to an outgoing presence, unless the application has added its own.
    pub(crate) fn add_caps(&self, presence: &mut Envelope) {
        let Some((_, hash)) = &self.own_info else { return };
        let lacks_caps = presence.to_element().is_ok_and(|it| it.child(ns::CAPS, "c").is_none());
        if lacks_caps {
            let caps = Element::new(ns::CAPS, "c").with("hash", "sha-1").with("node", CAPS_NODE).with("ver", hash);
            presence.append(&caps);
        }
    }

    /// Changes the client's disco info, which starts with the library's defaults, and recomputes its hash.
    fn update_own_info(&mut self, change: impl FnOnce(&mut Info)) {
        let features = [ns::DISCO_INFO, ns::CAPS, ns::PING].map(str::to_owned).into();
        let mut info = match self.own_info.take() {
            Some((info, _)) => info,
            None => Info { identities: vec![Identity::new("client", "bot")], features, ..Info::default() },
        };
        change(&mut info);
        info.features.sort();
        info.features.dedup();
        let hash = verification_hash(&info);
        self.own_info = Some((info, hash));
    }
}

/// The SHA-1 verification string of XEP-0115 §5.1.
pub fn verification_hash(info: &Info) -> String {
    let mut text = join_sorted(info.identities.iter().map(identity_text).collect());
    text += &join_sorted(info.features.iter().collect());
    let mut forms: Vec<_> = info.forms.iter().filter_map(|form| Some((form.form_type()?, form))).collect();
    forms.sort_by_key(|(form_type, _)| *form_type);
    for (form_type, form) in forms {
        text += &terminated(form_type);
        let mut fields = Vec::new();
        for field in &form.fields {
            if let Some(name) = field.name.as_deref()
                && name != "FORM_TYPE"
            {
                fields.push((name, &field.values));
            }
        }
        fields.sort();
        for (name, values) in fields {
            text += &terminated(name);
            text += &join_sorted(values.iter().collect());
        }
    }
    encode_base64(&Hash::Sha1.compute_digest(text.as_bytes()))
}

/// An identity as it appears in the verification string.
fn identity_text(identity: &Identity) -> String {
    let lang = identity.lang.as_deref().unwrap_or_default();
    let name = identity.name.as_deref().unwrap_or_default();
    format!("{}/{}/{lang}/{name}", identity.category, identity.kind)
}

/// Escapes one part of the verification string, and ends it with `<`.
fn terminated(part: &str) -> String {
    format!("{}<", part.replace('<', "&lt;"))
}

fn join_sorted<T: Ord + AsRef<str>>(mut parts: Vec<T>) -> String {
    parts.sort();
    parts.iter().map(|it| terminated(it.as_ref())).collect()
}

fn caps_node_and_hash(presence: &Element) -> Option<(&str, &str)> {
    let caps = presence.child(ns::CAPS, "c")?;
    Some((caps.attribute("node")?, caps.attribute("ver")?))
}

impl Client {
    /// Adds features to the client's disco info. From the first call on, the library answers discovery requests and
    /// adds capabilities to presence. Call it before [`Client::set_presence`], or send presence again. The feature
    /// `NODE+notify` subscribes to a PEP node.
    pub fn advertise<T: Into<String>>(&self, features: impl IntoIterator<Item = T>) {
        lock(&self.registry.discovery)
            .update_own_info(|info| info.features.extend(features.into_iter().map(Into::into)));
    }

    /// Sets the identity in the client's disco info. Default: `client/bot`.
    pub fn set_identity(&self, identity: Identity) {
        lock(&self.registry.discovery).update_own_info(|info| info.identities = vec![identity]);
    }

    /// An entity's identities and features.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub async fn info(&self, entity: impl Into<Jid>, node: Option<&str>) -> Result<Info, Error> {
        let query = Element::new(ns::DISCO_INFO, "query").with_optional("node", node);
        let answer = self.get_required_payload(Some(entity.into()), &query).await?;
        Ok(Info::parse(&answer)?)
    }

    /// An entity's items.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub async fn items(&self, entity: impl Into<Jid>, node: Option<&str>) -> Result<Vec<Item>, Error> {
        let query = Element::new(ns::DISCO_ITEMS, "query").with_optional("node", node);
        let parse = |page| Ok(Items::parse(&without_invalid_addresses(page))?.items);
        self.get_all_pages(Some(entity.into()), query, parse, |item: &Item| (item.jid.clone(), item.node.clone())).await
    }

    /// Finds the entities that support `feature`, among the account's server and its services.
    ///
    /// # Errors
    /// The server does not list its services. A service that does not answer is skipped.
    pub async fn find_services(&self, feature: &str) -> Result<Vec<(Jid, Info)>, Error> {
        let server = Jid::from(self.own_jid()?.to_bare().to_domain());
        let services = self
            .items(server.clone(), None)
            .await?
            .into_iter()
            .filter(|it| it.node.is_none())
            .map(|it| it.jid)
            .take(QUERIED_SERVICES_MAX);
        let queries = services.chain([server]).map(async |jid| {
            let info = self.info(jid.clone(), None).await.ok()?;
            info.has(feature).then_some((jid, info))
        });
        Ok(join_all(queries).await.into_iter().flatten().collect())
    }

    /// Returns the disco info of a presence's sender. A response that matches the presence's capabilities hash is
    /// cached under that hash.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub async fn capabilities(&self, presence: &Envelope) -> Result<Info, Error> {
        let from = presence.from.clone().ok_or_else(|| Error::Malformed("the presence has no sender".into()))?;
        let element = presence.to_element()?;
        let Some((node, hash)) = caps_node_and_hash(&element) else { return self.info(from, None).await };
        if let Some(info) = lock(&self.registry.discovery).info_by_caps_hash.get(hash) {
            return Ok(info.clone());
        }
        let info = self.info(from, Some(&format!("{node}#{hash}"))).await?;
        let cached = &mut lock(&self.registry.discovery).info_by_caps_hash;
        if cached.len() < CACHED_CAPS_MAX && verification_hash(&info) == hash {
            cached.insert(hash.into(), info.clone());
        }
        Ok(info)
    }
}
