//! XEP-0292: vCard4 Over XMPP (version 0.12.0).
//!
//! A vCard4 is an item in a PEP node. This module adds the IQs of the specification's earlier versions, as a view of
//! that node, and shows clients of vcard-temp the same profile.

mod link;
mod merge;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Forbidden, Hooks, IqAnswer, IqHandler, IqRequest, Scope};
use vesta_engine::module::{Module, Spec, Status};
use vesta_xmpp::Element;

pub(crate) use self::link::VCardTempLink;
use crate::manifest::{Manifest, SettingsPlace};
use crate::refusal::Refusal;
use crate::xep0054_vcard::vcard4::{NAMESPACE, NODE};
use crate::xep0163_pep::{Conversions, Pep, Publication};

pub use crate::switch::Switch as Config;

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "contacts", section: "profiles", rank: 1 }]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 292,
    title: "vCard4 Over XMPP",
    version: "0.12.0",
    status: Status::Complete,
    since: "0.1.1",
    note: "the text properties are converted from and to vcard-temp",
};

const ITEM_ID: &str = "current";
/// The user's own notes on contacts.
const CONTACTS_NODE: &str = "urn:xmpp:contacts";

pub(crate) fn add_conversions(conversions: &mut Conversions) {
    conversions.presets.push((CONTACTS_NODE, &[("access_model", "whitelist"), ("max_items", "max")]));
}

/// The vCard4 module.
pub struct VCard4 {
    pub(crate) pep: Arc<Pep>,
    /// `None` if vcard-temp is disabled.
    pub(crate) link: Option<Arc<VCardTempLink>>,
}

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
            self.publish(context, request.payload()?).await?;
            return Ok(None);
        }
        let card = match (link::load_published(&self.pep, context, request.from).await?, &self.link) {
            (Some(published), _) => Some(published.card),
            (None, Some(link)) => link.converted_card(context).await?,
            (None, None) => None,
        };
        // A missing vCard and a missing account both yield an empty vCard, so strangers cannot tell them apart (T14).
        Ok(card.or_else(|| Some(Element::new(NAMESPACE, "vcard"))))
    }

    fn answers_for_missing_accounts(&self) -> bool {
        true
    }
}

impl VCard4 {
    async fn publish(&self, context: &mut Context<'_>, payload: Element) -> Result<(), Refusal> {
        self.pep.check_writable(NODE)?;
        let before = link::load_own(&self.pep, context).await?;
        let nodes = self.pep.open_transaction(context).await?;
        let publication = Publication { node: NODE, options: &[], id: ITEM_ID.into(), payload };
        self.pep.publish(context, nodes, vec![publication]).await?;
        match &self.link {
            Some(link) => link.apply_changes(&self.pep, context, before).await,
            None => Ok(()),
        }
    }
}
