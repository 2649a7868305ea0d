//! XEP-0292: vCard4 Over XMPP (version 0.12.0).
//!
//! A vCard4 is an item in a PEP node. This module adds the IQs of the specification's earlier versions, as a view of that node.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Forbidden, Hooks, IqAnswer, IqHandler, IqRequest, Scope};
use vesta_engine::module::{Module, Spec, Status};
use vesta_xmpp::Element;

use crate::manifest::Manifest;
use crate::xep0163_pep::{Conversions, Pep, Publication};

pub use crate::switch::Switch as Config;

pub(crate) const MANIFEST: Manifest = Manifest::new(&[("", "contacts", "profiles", 1)]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 292,
    title: "vCard4 Over XMPP",
    version: "0.12.0",
    status: Status::Complete,
    since: "0.1.1",
    note: "stored separately from vcard-temp",
};

const NAMESPACE: &str = "urn:ietf:params:xml:ns:vcard-4.0";
pub(crate) const NODE: &str = "urn:xmpp:vcard4";
/// The user's own notes on contacts.
const CONTACTS_NODE: &str = "urn:xmpp:contacts";

pub(crate) fn add_conversions(conversions: &mut Conversions) {
    conversions.presets.push((CONTACTS_NODE, &[("access_model", "whitelist"), ("max_items", "max")]));
}

/// The vCard4 module.
pub struct VCard4(pub(crate) Arc<Pep>);

impl Module for VCard4 {
    fn name(&self) -> &'static str {
        "vcard4"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.account.feature(NAMESPACE);
        hooks.iq_get(NAMESPACE, "vcard", Scope::OwnAccount, self.clone());
        hooks.iq_get(NAMESPACE, "vcard", Scope::OtherAccount, self.clone());
        hooks.iq_set(NAMESPACE, "vcard", Scope::OwnAccount, self);
        hooks.iq_set(NAMESPACE, "vcard", Scope::OtherAccount, Arc::new(Forbidden));
    }
}

#[async_trait]
impl IqHandler for VCard4 {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        if request.is_set() {
            self.0.check_writable(NODE)?;
        }
        let nodes = self.0.open_transaction(context).await?;
        if request.is_set() {
            let publication =
                Publication { node: NODE, options: &[], id: "current".into(), payload: request.payload()? };
            return Ok(self.0.publish(context, nodes, vec![publication]).await.map(|()| None)?);
        }
        let item = if nodes.may_read(context, NODE, request.from).await? {
            nodes.newest_items(context, NODE, 1).await?.pop()
        } else {
            None
        };
        nodes.close(context);
        Ok(item.and_then(|item| item.payload).or_else(|| Some(Element::new(NAMESPACE, "vcard"))))
    }

    fn answers_for_missing_accounts(&self) -> bool {
        true
    }
}
