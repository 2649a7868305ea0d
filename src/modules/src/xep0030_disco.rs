//! XEP-0030: Service Discovery (version 2.5.0).
//!
//! Answers for the server and for accounts from the data that modules have registered in [`Hooks::server`] and
//! [`Hooks::account`]. An account answers its owner and the entities that may see its presence, and lists its available
//! resources as items. All other requesters get `service-unavailable` for info and an empty list of items, whether or
//! not the account exists (§8, threat T31).

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Disco, DiscoItem, Hooks, IqAnswer, IqHandler, IqRequest, Scope};
use vesta_engine::module::{Module, Spec, Status};
use vesta_xmpp::element::Element;
use vesta_xmpp::payload::disco;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{StanzaError, ns};

use crate::manifest::{Manifest, SettingsPlace};

pub use crate::switch::Switch as Config;

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "information", section: "discovery", rank: 1 }]);

/// This module's entry in the table of supported XEPs.
pub const SPEC: Spec = Spec {
    number: 30,
    title: "Service Discovery",
    version: "2.5.0",
    status: Status::Complete,
    since: "0.1.0",
    note: "strangers get the same answers whether or not an account exists: `service-unavailable` for info, and no items",
};

/// The XEP table's entry for XEP-0128, which adds data forms to identities and features.
const EXTENSIONS_SPEC: Spec = Spec {
    number: 128,
    title: "Service Discovery Extensions",
    version: "1.0.1",
    status: Status::Complete,
    since: "0.1.0",
    note: "",
};

/// The module that answers service discovery queries.
pub struct ServiceDiscovery;

/// Answers disco#info.
struct InfoHandler;

/// Answers disco#items.
struct ItemsHandler;

impl Module for ServiceDiscovery {
    fn name(&self) -> &'static str {
        "disco"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC, EXTENSIONS_SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.server.identity("server", "im", Some("Vesta"));
        hooks.account.identity("account", "registered", None);
        for disco in [&mut hooks.server, &mut hooks.account] {
            disco.feature(ns::DISCO_INFO).feature(ns::DISCO_ITEMS);
        }
        for scope in [Scope::Server, Scope::OwnAccount, Scope::OtherAccount] {
            hooks.iq_get(ns::DISCO_INFO, "query", scope, Arc::new(InfoHandler));
            hooks.iq_get(ns::DISCO_ITEMS, "query", scope, Arc::new(ItemsHandler));
        }
    }
}

#[async_trait]
impl IqHandler for InfoHandler {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        let node = find_node(context, request).await?;
        if let NodeLookup::Found(answer) = node {
            return Ok(Some(answer));
        }
        // Access is checked before an unknown node is reported, because `item-not-found` would tell a stranger that the
        // account exists.
        let disco = visible_disco(context, request).await?.ok_or(Condition::ServiceUnavailable)?;
        if let NodeLookup::Unknown = node {
            return Err(Condition::ItemNotFound.into());
        }
        Ok(Some(info_element(disco)))
    }
}

#[async_trait]
impl IqHandler for ItemsHandler {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        let node = find_node(context, request).await?;
        if let NodeLookup::Found(answer) = node {
            return Ok(Some(answer));
        }
        // XEP-0030 §8: an account that does not exist has an empty list at every node, and a stranger must not see a
        // difference.
        let Some(disco) = visible_disco(context, request).await? else {
            let node = request.payload()?.attribute("node").filter(|node| !node.is_empty()).map(str::to_owned);
            return Ok(Some(disco::Items { node, items: Vec::new() }.to_element()));
        };
        if let NodeLookup::Unknown = node {
            return Err(Condition::ItemNotFound.into());
        }
        let mut items = disco.items().to_vec();
        for nodes in &context.hooks.nodes {
            items.extend(nodes.items(context, request).await?);
        }
        let mut items: Vec<_> =
            items.into_iter().map(|DiscoItem { jid, node, name }| disco::Item { jid, node, name }).collect();
        if request.scope != Scope::Server {
            items.extend(context.sessions_visible_to(request.from).iter().map(|it| disco::Item::new(it.jid.clone())));
        }
        Ok(Some(disco::Items { node: None, items }.to_element()))
    }

    fn answers_for_missing_accounts(&self) -> bool {
        true
    }
}

/// The disco data of the addressed server or account; `None` if the sender may not see it.
async fn visible_disco<'a>(
    context: &mut Context<'a>,
    request: &IqRequest<'_>,
) -> Result<Option<&'a Disco>, StanzaError> {
    let hooks = context.hooks;
    Ok(match request.scope {
        Scope::Server => Some(&hooks.server),
        Scope::OwnAccount => Some(&hooks.account),
        Scope::OtherAccount => context.presence_is_visible_to(request.from).await?.then_some(&hooks.account),
    })
}

/// The payload of a disco#info response.
pub(crate) fn info_element(disco: &Disco) -> Element {
    let identity = |it: &vesta_engine::hooks::Identity| disco::Identity {
        name: it.name.clone(),
        ..disco::Identity::new(it.category, it.kind)
    };
    let info = disco::Info {
        identities: disco.identities().iter().map(identity).collect(),
        features: disco.features().map(str::to_owned).collect(),
        ..disco::Info::default()
    };
    info.to_element().with_children(disco.forms().iter().cloned())
}

/// The result of looking up the node that a request names.
enum NodeLookup {
    /// The request names no node.
    None,
    /// No module has the node, or the requester may not see it.
    Unknown,
    /// The payload of the response.
    Found(Element),
}

/// Asks the modules for the node that the request names. The first answer counts, except for the list of ad-hoc
/// commands, for which all answers are merged.
async fn find_node(context: &mut Context<'_>, request: &IqRequest<'_>) -> Result<NodeLookup, StanzaError> {
    let query = request.payload()?;
    if query.attribute("node").is_none_or(str::is_empty) {
        return Ok(NodeLookup::None);
    }
    // Several modules contribute to the list of ad-hoc commands.
    let is_shared = query.namespace() == ns::DISCO_ITEMS && query.attribute("node") == Some(ns::COMMANDS);
    let mut found: Option<Element> = None;
    for nodes in &context.hooks.nodes {
        let Some(answer) = nodes.node(context, request, &query).await? else { continue };
        if !is_shared {
            return Ok(NodeLookup::Found(answer));
        }
        let earlier_items = found.iter().flat_map(Element::children).cloned();
        let merged = answer.with_children(earlier_items);
        found = Some(merged);
    }
    Ok(found.map_or(NodeLookup::Unknown, NodeLookup::Found))
}

#[cfg(test)]
mod tests {
    use vesta_engine::testing::World;

    use super::*;
    use crate::transcript::iq_error;

    const INFO_QUERY: &str = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
    const ITEMS_QUERY: &str = "<query xmlns='http://jabber.org/protocol/disco#items'/>";
    const ACCOUNT_INFO: &str = "<query xmlns='http://jabber.org/protocol/disco#info'>\
         <identity category='account' type='registered'/>\
         <feature var='http://jabber.org/protocol/disco#info'/>\
         <feature var='http://jabber.org/protocol/disco#items'/></query>";

    fn world() -> World {
        World::new(vec![Arc::new(ServiceDiscovery)])
    }

    fn query_iq(to: &str, payload: &str) -> String {
        format!("<iq type='get' id='d1' to='{to}'>{payload}</iq>")
    }

    fn result_iq(from: &str, payload: &str) -> String {
        format!("<iq type='result' id='d1' from='{from}'>{payload}</iq>")
    }

    /// XEP-0030 §3.1: the server reports its identity and features.
    #[test]
    fn server_reports_its_identity_and_features() {
        let world = World::new(vec![Arc::new(ServiceDiscovery), Arc::new(crate::xep0202_time::Time)]);
        let romeo = world.connect_available("romeo@example.net/orchard");
        romeo.sends(&query_iq("example.com", INFO_QUERY));
        romeo.receives(&result_iq(
            "example.com",
            "<query xmlns='http://jabber.org/protocol/disco#info'>\
             <identity category='server' type='im' name='Vesta'/>\
             <feature var='http://jabber.org/protocol/disco#info'/>\
             <feature var='http://jabber.org/protocol/disco#items'/>\
             <feature var='urn:xmpp:time'/></query>",
        ));
        romeo.sends(&query_iq("example.com", ITEMS_QUERY));
        romeo.receives(&result_iq("example.com", ITEMS_QUERY));
    }

    /// XEP-0030 §7: a query for a node that does not exist.
    #[test]
    fn an_unknown_node_is_not_found() {
        let world = world();
        let romeo = world.connect_available("romeo@example.net/orchard");
        for namespace in ["http://jabber.org/protocol/disco#info", "http://jabber.org/protocol/disco#items"] {
            let payload = format!("<query xmlns='{namespace}' node='rooms'/>");
            romeo.sends(&query_iq("example.com", &payload));
            romeo.receives(&iq_error("id='d1' from='example.com'", &payload, "cancel", "item-not-found"));
        }
    }

    /// XEP-0030 §8: an account answers its owner, with its available resources as items.
    #[test]
    fn own_account_lists_available_resources_as_items() {
        let world = world();
        let juliet = world.connect_available("juliet@example.com/balcony");
        world.connect("juliet@example.com/without-presence");
        juliet.sends(&query_iq("juliet@example.com", INFO_QUERY));
        juliet.receives(&result_iq("juliet@example.com", ACCOUNT_INFO));
        juliet.sends(&query_iq("juliet@example.com", ITEMS_QUERY));
        juliet.receives(&result_iq(
            "juliet@example.com",
            "<query xmlns='http://jabber.org/protocol/disco#items'><item jid='juliet@example.com/balcony'/></query>",
        ));
    }

    /// XEP-0030 §8: a contact that may see the account's presence may also query its disco data.
    #[test]
    fn subscribed_contact_can_query_account_disco() {
        let world = world();
        world.befriend("romeo@example.net", "juliet@example.com");
        let romeo = world.connect_available("romeo@example.net/orchard");
        romeo.sends(&query_iq("juliet@example.com", INFO_QUERY));
        romeo.receives(&result_iq("juliet@example.com", ACCOUNT_INFO));
        romeo.sends(&query_iq("juliet@example.com", ITEMS_QUERY));
        romeo.receives(&result_iq("juliet@example.com", ITEMS_QUERY));
    }

    /// Threat T31: every query from a stranger is answered as if the account did not exist.
    #[test]
    fn disco_does_not_reveal_account_existence_to_strangers() {
        let world = world();
        let romeo = world.connect_available("romeo@example.net/orchard");
        world.connect_available("juliet@example.com/balcony");
        for to in ["juliet@example.com", "nobody@example.com"] {
            romeo.sends(&query_iq(to, ITEMS_QUERY));
            romeo.receives(&result_iq(to, ITEMS_QUERY));
        }
        for payload in [INFO_QUERY, "<query xmlns='http://jabber.org/protocol/disco#info' node='n'/>"] {
            for to in ["juliet@example.com", "nobody@example.com"] {
                romeo.sends(&query_iq(to, payload));
                romeo.receives(&iq_error(&format!("id='d1' from='{to}'"), payload, "cancel", "service-unavailable"));
            }
        }
        world.nobody_receives_anything();
    }

    #[test]
    fn a_stranger_gets_an_empty_list_at_any_node_whether_or_not_the_account_exists() {
        let world = crate::transcript::world("");
        let [romeo, _juliet] = crate::transcript::online_users(&world, ["romeo", "juliet"]);
        for account in ["juliet@example.com", "nobody@example.com"] {
            let query = format!("<query xmlns='{}' node='n'/>", ns::DISCO_ITEMS);
            crate::transcript::assert_iq_response(&romeo, "get", account, &query, "'result' node='n'/>");
        }
    }
}
