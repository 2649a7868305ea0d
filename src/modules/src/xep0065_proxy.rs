//! XEP-0065: SOCKS5 Bytestreams (version 1.8.2): the proxy's address, and the pairing of its connections.
//!
//! Connection managers hold the sockets. The requester and the target may connect to different managers, so both
//! managers report, through [`Service::call`], to an internal JID that is named after the bytestream's address. The
//! router that serves that JID keeps the pairing in memory only, for one minute.
//!
//! The manager of the second connection then polls. After the requester has activated the stream, the poll's answer
//! tells it where the first connection is.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use vesta_engine::DomainKind;
use vesta_engine::hooks::{AccountError, Context, DiscoItem, Hooks, IqAnswer};
use vesta_engine::module::{Module, Spec, Status};
use vesta_engine::service::Service;
use vesta_engine::shard_request::Encoded;
use vesta_engine::shard_request::proxy::{Connect, Request, Second};
use vesta_xmpp::bytestreams::{self, NAMESPACE};
use vesta_xmpp::payload::disco::{Identity, Info, Items};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, Jid, StanzaError, StanzaType, ns};

use crate::entity::{payload_of, service_address};
use crate::manifest::Manifest;
use crate::refusal::respond;

pub(crate) const MANIFEST: Manifest = Manifest::new(&[]).with_events(&["activated"]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 65,
    title: "SOCKS5 Bytestreams",
    version: "1.8.2",
    status: Status::Partial,
    since: "0.1.1",
    note: "a TCP proxy, off by default. Optional and missing: UDP",
};

const PAIRING_TIMEOUT_MS: u64 = 60_000;
/// The maximum number of streams that await activation at one router (P7).
const PAIRINGS_MAX: usize = 10_000;

/// The settings from the server's `[proxy]` table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Config {
    /// The virtual host whose subdomain `proxy` serves all hosts.
    pub domain: String,
    /// The host that clients connect to.
    pub host: String,
    /// The port that clients connect to.
    pub port: u16,
}

/// A bytestream from its first connection until a manager's poll has learned of its activation.
struct Pairing {
    /// The manager and the socket of the connection that arrived first.
    first_party: Connect,
    has_second_party: bool,
    is_active: bool,
    expires_at_ms: u64,
}

/// The SOCKS5 bytestreams proxy module.
pub struct Proxy {
    config: Config,
    pairings: Mutex<HashMap<String, Pairing>>,
}

impl Proxy {
    /// Creates the module from its configuration.
    pub fn new(config: Config) -> Self {
        Self { config, pairings: Mutex::default() }
    }

    fn pairings(&self) -> MutexGuard<'_, HashMap<String, Pairing>> {
        self.pairings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Answers a client. The service's domain answers discovery and the request for the proxy's address. An activation
    /// arrives at the internal JID whose localpart is the stream's address.
    fn answer_iq(&self, context: &Context<'_>, stanza: &Envelope) -> IqAnswer {
        if !matches!(stanza.kind, StanzaType::Iq(_)) {
            return Err(Condition::ServiceUnavailable.into());
        }
        let query = payload_of(stanza).ok_or(Condition::ServiceUnavailable)?;
        let is_local =
            stanza.from.as_ref().is_some_and(|from| context.domain_kind(from.domain()) == Some(DomainKind::Host));
        match (query.namespace(), context.account.jid.local()) {
            (ns::DISCO_INFO, None) => Ok(Some(disco_info())),
            (ns::DISCO_ITEMS, None) => Ok(Some(Items::default().to_element())),
            (NAMESPACE, _) if !is_local => Err(Condition::Forbidden.into()),
            // A valid activation is routed to its stream's JID, so one that arrives at the domain is malformed.
            (NAMESPACE, None) if query.children().next().is_some() => Err(Condition::BadRequest.into()),
            (NAMESPACE, None) => {
                let host = Element::new(NAMESPACE, "streamhost")
                    .with("jid", context.account.jid.as_str())
                    .with("host", &self.config.host);
                Ok(Some(Element::new(NAMESPACE, "query").with_child(host.with("port", self.config.port.to_string()))))
            }
            // The stream's address is a hash that includes the requester's JID, so only the requester can activate the
            // stream.
            (NAMESPACE, Some(stream)) if self.locate(stanza).as_deref() == Some(stream) => {
                self.activate(context, stream)
            }
            _ => Err(Condition::ServiceUnavailable.into()),
        }
    }

    /// Activates a stream whose two parties are connected.
    fn activate(&self, context: &Context<'_>, stream: &str) -> IqAnswer {
        let mut pairings = self.pairings();
        let Some(pairing) = pairings.get_mut(stream) else { return Err(Condition::ItemNotFound.into()) };
        if !pairing.has_second_party {
            return Err(StanzaError::new(Condition::NotAllowed).with_text("Only one party is connected."));
        }
        pairing.is_active = true;
        context.count_event("proxy", "activated", 1);
        Ok(None)
    }
}

fn disco_info() -> Element {
    let identity = Identity::new("proxy", "bytestreams").with_name("File transfer proxy");
    let features = vec![ns::DISCO_INFO.to_owned(), NAMESPACE.to_owned()];
    Info { identities: vec![identity], features, ..Info::default() }.to_element()
}

impl Module for Proxy {
    fn name(&self) -> &'static str {
        "proxy"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        let Some(service) = service_address(None, "proxy", &self.config.domain) else { return };
        hooks.server.item(DiscoItem {
            jid: service.clone().into(),
            node: None,
            name: Some("File transfer proxy".into()),
        });
        if hooks.host().domain == self.config.domain {
            hooks.service(service.domain().to_owned(), self);
        }
    }
}

#[async_trait]
impl Service for Proxy {
    fn is_shared(&self) -> bool {
        true
    }

    fn locate(&self, stanza: &Envelope) -> Option<String> {
        if !stanza.payload.as_ref()?.is(NAMESPACE, "query") {
            return None;
        }
        let query = stanza.payload_element().ok()??;
        let target = Jid::parse(query.child(NAMESPACE, "activate")?.text().trim()).ok()?;
        Some(bytestreams::destination_address(query.attribute("sid")?, stanza.from.as_ref()?, &target))
    }

    fn is_stateless(&self, stanza: &Envelope) -> bool {
        matches!(stanza.kind, StanzaType::Iq(_))
    }

    async fn inbound(&self, context: &mut Context<'_>, stanza: Arc<Envelope>) {
        if stanza.kind.may_be_answered() && !matches!(stanza.kind, StanzaType::Presence(_)) {
            respond(context, &stanza, self.answer_iq(context, &stanza).map_err(Into::into));
        }
    }

    async fn administer(&self, _: &mut Context<'_>, _: &Arc<Envelope>) -> IqAnswer {
        Err(Condition::ServiceUnavailable.into())
    }

    /// Handles a manager's report of a new connection, or its poll for the stream's activation.
    async fn call(&self, context: &mut Context<'_>, request: &Element) -> IqAnswer {
        let stream = context.account.jid.local().ok_or(Condition::BadRequest)?;
        let now_ms = context.now().0;
        let mut pairings = self.pairings();
        // Expired pairings are removed only when they are in the way.
        let has_expired = pairings.get(stream).is_some_and(|it| it.expires_at_ms <= now_ms);
        if has_expired || pairings.len() >= PAIRINGS_MAX {
            pairings.retain(|_, it| it.expires_at_ms > now_ms);
        }
        let is_full = pairings.len() >= PAIRINGS_MAX;
        let is_set = true;
        let request = Request::decode(is_set, request).ok_or(Condition::NotAllowed)?;
        match (request, pairings.get_mut(stream)) {
            (Request::Connect { .. }, None) if is_full => Err(Condition::ResourceConstraint.into()),
            (Request::Connect { manager, socket }, None) => {
                pairings.insert(
                    stream.into(),
                    Pairing {
                        first_party: Connect { manager, socket },
                        has_second_party: false,
                        is_active: false,
                        expires_at_ms: now_ms + PAIRING_TIMEOUT_MS,
                    },
                );
                Ok(None)
            }
            (Request::Connect { .. }, Some(pairing)) if !pairing.has_second_party => {
                pairing.has_second_party = true;
                Ok(Some(Second {}.encode()))
            }
            (Request::Poll {}, Some(Pairing { is_active: false, .. })) => Ok(None),
            // The stream is active, so the poll gets its answer and the pairing is no longer needed.
            (Request::Poll {}, Some(_)) => Ok(pairings.remove(stream).map(|it| it.first_party.encode())),
            _ => Err(Condition::NotAllowed.into()),
        }
    }

    async fn account_removed(&self, _: &Context<'_>, _: &str) -> Result<(), AccountError> {
        Ok(())
    }
}
