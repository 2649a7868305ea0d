//! Service discovery of nodes and items (§5.1 to §5.5).

use vesta_engine::hooks::{Context, DiscoItem};
use vesta_xmpp::payload::data_form::{Field, FieldKind, Form, FormKind};
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::payload::disco::{Identity, Info, Item, Items};
use vesta_xmpp::{Element, Jid, ns};

use super::access::Access;
use super::node::Node;
use super::transaction::Transaction;
use crate::paging;
use crate::refusal::Refusal;

macro_rules! features {
    ($($name:literal)*) => { &[ns::PUBSUB, $(concat!("http://jabber.org/protocol/pubsub#", $name)),*] };
}

/// The pubsub features that both the service and PEP support (§10).
pub(crate) const FEATURES: &[&str] = features!(
    "access-authorize" "access-open" "access-presence" "access-roster" "access-whitelist" "auto-create" "config-node" "config-node-max"
    "create-and-configure" "create-nodes" "delete-items" "delete-nodes" "instant-nodes" "item-ids" "last-published" "leased-subscription"
    "manage-subscriptions" "member-affiliation" "meta-data" "modify-affiliations" "multi-items" "outcast-affiliation" "persistent-items"
    "publish" "publish-only-affiliation" "publish-options" "publisher-affiliation" "purge-nodes" "retract-items" "retrieve-affiliations"
    "retrieve-default" "retrieve-default-sub" "retrieve-items" "retrieve-subscriptions" "rsm" "subscribe" "subscription-notifications"
    "subscription-options"
);

/// The options that a node's metadata shows.
const METADATA_OPTIONS: [&str; 7] =
    ["title", "description", "type", "language", "access_model", "publish_model", "max_items"];

pub(super) fn title(node: &Node) -> Option<String> {
    Some(node.options.get("title").to_owned()).filter(|title| !title.is_empty())
}

/// Whether a field of a node's configuration form is one of `METADATA_OPTIONS`.
fn is_metadata_field(field: &Field) -> bool {
    let option = field.name.as_deref().and_then(|name| name.strip_prefix("pubsub#"));
    option.is_some_and(|option| METADATA_OPTIONS.contains(&option))
}

impl Transaction<'_> {
    /// Answers a disco#info or disco#items query for a node.
    pub(crate) async fn answer_disco_query(
        &mut self,
        context: &mut Context<'_>,
        from: &Jid,
        query: &Element,
    ) -> Result<Element, Refusal> {
        let name = query.attribute("node").unwrap_or_default();
        if query.namespace() == ns::DISCO_INFO {
            // A user who may request a subscription may also see the node's metadata.
            if self.read_access_for(context, name, from).await? != Access::NeedsApproval {
                self.check_access(context, name, from).await?;
            }
            return self.node_info(context, name);
        }
        self.check_access(context, name, from).await?;
        let entries = self.unexpired_entries(context, name).await?;
        // Service discovery lists only the items' ids, so their payloads do not count towards the size of a page.
        let payload_bytes = 0;
        let (range, set) = paging::select_page(query, &entries, |entry| (&entry.key, payload_bytes))?;
        let items = entries[range]
            .iter()
            .map(|entry| Item { name: Some(entry.key.clone()), ..Item::new(self.address.clone()) });
        Ok(Items { node: Some(name.into()), items: items.collect() }.to_element().with_children(set))
    }

    /// Answers disco#info for a node with its identity and its metadata (§5.3, §5.4).
    fn node_info(&self, context: &Context<'_>, name: &str) -> Result<Element, Refusal> {
        let node = self.node(name)?;
        let field = |name: &str, kind, values: Vec<String>| Field {
            kind: Some(kind),
            ..Field::new(&format!("pubsub#{name}"), values)
        };
        // An account owns its personal nodes without being listed among their members.
        let implicit_owner = self.profile.is_pep.then_some(&self.address);
        let owners = node.owners().chain(implicit_owner).map(ToString::to_string);
        let subscribers = node.members.keys().filter(|jid| node.is_subscribed(jid, context.now())).count();
        let creation_date = DateTime::from_unix_ms(node.created_at.0).to_string();
        let mut form = Form::of_type(FormKind::Result, "http://jabber.org/protocol/pubsub#meta-data")
            .with(field("creator", FieldKind::JidSingle, vec![node.creator.to_string()]))
            .with(field("creation_date", FieldKind::TextSingle, vec![creation_date]))
            .with(field("owner", FieldKind::JidMulti, owners.collect()))
            .with(field("num_subscribers", FieldKind::TextSingle, vec![subscribers.to_string()]));
        form.fields.extend(node.options.to_form(FormKind::Result).fields.into_iter().filter(is_metadata_field));
        let identity = Identity { name: title(node), ..Identity::new("pubsub", "leaf") };
        Ok(Info {
            node: Some(name.into()),
            identities: vec![identity],
            features: vec![ns::PUBSUB.into()],
            forms: vec![form],
        }
        .to_element())
    }

    /// The nodes that `from` has access to.
    pub(crate) async fn list_accessible_nodes(
        &self,
        context: &mut Context<'_>,
        from: &Jid,
    ) -> Result<Vec<DiscoItem>, Refusal> {
        let mut items = Vec::new();
        for (name, node) in &self.state.nodes {
            if self.read_access_for(context, name, from).await? == Access::Granted {
                items.push(DiscoItem { jid: self.address.clone().into(), node: Some(name.clone()), name: title(node) });
            }
        }
        Ok(items)
    }
}
