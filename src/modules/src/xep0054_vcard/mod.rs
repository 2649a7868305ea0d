//! XEP-0054: vcard-temp (version 1.3.0).
//!
//! Stores one vCard per account. Everybody may read it, and only its owner may write it (§3.2). To other users, an
//! account without a vCard looks like one that does not exist (§3.3). Writing another account's vCard is `forbidden`,
//! whether or not the account exists.

pub mod commands;
pub mod photo;
pub(crate) mod privacy;
pub mod summary;
pub mod vcard4;

use std::sync::Arc;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{Context, Forbidden, Hooks, IqAnswer, IqHandler, IqRequest, Scope};
use vesta_engine::module::{Module, Spec, Status};
use vesta_engine::store::Change;
use vesta_xmpp::payload::vcard::VCard;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Jid, StanzaError, ns};

use crate::manifest::{Manifest, SettingsPlace};

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "contacts", section: "profiles", rank: 1 }])
        .with_declarations(commands::declare_commands);

/// The XEP that this module implements.
pub const SPEC: Spec =
    Spec { number: 54, title: "vcard-temp", version: "1.3.0", status: Status::Complete, since: "0.1.0", note: "" };

/// The key of an account's vCard in the store. The triggers of the table `user_index` also name it.
pub(crate) const STORAGE_KEY: &str = "vcard";

/// Key `vcard`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables the module.
    pub enabled: bool,
    /// Largest vCard in bytes, including its photo unless that is the current PEP avatar. A larger one is refused with
    /// `policy-violation`.
    pub bytes_max: usize,
    /// Lets only administrators and the directory change vCards. With PEP, users can still publish an avatar and a
    /// nickname, but no vCard4.
    pub read_only: bool,
    /// Lets everybody read the email addresses and telephone numbers that an app's back end or login token has set.
    pub publish_app_contact_details: bool,
}

impl Default for Config {
    fn default() -> Self {
        Self { enabled: true, bytes_max: 128 * 1024, read_only: false, publish_app_contact_details: false }
    }
}

/// The vcard-temp module.
pub struct VCards {
    vcard_bytes_max: usize,
    is_read_only: bool,
    /// Whether everybody may read the contact details that an app has set.
    publishes_all: bool,
    extensions: Vec<Arc<dyn VCardExtension>>,
}

/// A vCard that is about to be stored.
pub(crate) struct SavedCard<'a> {
    /// A client's full JID, or the account's bare JID if the server writes for it.
    pub(crate) writer: &'a Jid,
    /// Whether the user makes the change, in a client or on the account page.
    pub(crate) is_by_user: bool,
    /// The vCard as its writer has sent it.
    pub(crate) submitted: &'a Element,
    /// The fields that everybody may read.
    pub(crate) public: &'a Element,
}

/// Hooks through which another module observes or changes vCards.
#[async_trait]
pub(crate) trait VCardExtension: Send + Sync {
    /// Called before a vCard is stored.
    async fn before_save(&self, context: &mut Context<'_>, saved: &SavedCard<'_>) -> Result<(), StanzaError>;

    /// Removes the fields of a client's vCard that the extension stores itself, because not everybody may read them.
    async fn strip_private_parts(&self, _: &mut Context<'_>, _card: &mut Element) -> Result<(), StanzaError> {
        Ok(())
    }

    /// Called if a vCard is too large to store. Removes the parts that [`VCardExtension::before_send`] adds back, such
    /// as the avatar.
    async fn strip_derived_parts(&self, _: &mut Context<'_>, _card: &mut Element) -> Result<(), StanzaError> {
        Ok(())
    }

    /// Called before a vCard is sent to `reader`. May change the vCard.
    async fn before_send(
        &self,
        _: &mut Context<'_>,
        _reader: &Jid,
        _card: &mut Option<Element>,
    ) -> Result<(), StanzaError> {
        Ok(())
    }
}

impl VCards {
    /// Creates the module from its configuration.
    pub fn new(config: &Config) -> Self {
        Self {
            vcard_bytes_max: config.bytes_max,
            is_read_only: config.read_only,
            publishes_all: config.publish_app_contact_details,
            extensions: Vec::new(),
        }
    }

    pub(crate) fn with_extensions(self, extensions: Vec<Arc<dyn VCardExtension>>) -> Self {
        Self { extensions, ..self }
    }

    /// Stores a vCard. It takes three forms on the way: `submitted` is what the writer has sent, `card` lacks the
    /// fields that extensions store themselves, and `public` also lacks the fields that only the owner may read.
    async fn set(&self, context: &mut Context<'_>, writer: &Jid, vcard: VCard) -> IqAnswer {
        let mut submitted = vcard.as_element().clone();
        // An app and the account page each add a marker to the vCards that they write. It is not stored.
        let is_from_app = take_marker(&mut submitted, &vesta_engine::login::app_marker());
        let is_from_account_page = take_marker(&mut submitted, &account_page_marker());
        let is_by_user = is_from_account_page || context.session.is_some();
        let mut card = submitted.clone();
        let is_from_client = writer.is_full();
        if is_from_client {
            for extension in &self.extensions {
                extension.strip_private_parts(context, &mut card).await?;
            }
        }
        let change = self.change_within_size_limit(context, &card).await?;
        privacy::record_source(context, &card, is_from_app).await?;
        let mut public = card;
        if !self.publishes_all {
            privacy::redact(context, &context.account.jid, &mut public).await?;
        }
        for extension in &self.extensions {
            extension
                .before_save(context, &SavedCard { writer, is_by_user, submitted: &submitted, public: &public })
                .await?;
        }
        context.write(vec![change]).await?;
        Ok(None)
    }

    /// The change that stores `card`. A vCard that is too large is stored without the parts that extensions add back.
    ///
    /// # Errors
    /// `policy-violation` if the vCard is too large even without those parts.
    async fn change_within_size_limit(&self, context: &mut Context<'_>, card: &Element) -> Result<Change, StanzaError> {
        let mut stored = card.clone();
        if card.to_bytes(ns::CLIENT).len() > self.vcard_bytes_max {
            for extension in &self.extensions {
                extension.strip_derived_parts(context, &mut stored).await?;
            }
        }
        let change = storage_change(&stored);
        if matches!(&change, Change::DataPut { value, .. } if value.len() > self.vcard_bytes_max) {
            let notice =
                notice!("vcard-too-large", "The vCard is larger than {count} bytes.", count = self.vcard_bytes_max);
            return Err(context.refusal(Condition::PolicyViolation, notice));
        }
        Ok(change)
    }
}

impl Module for VCards {
    fn name(&self) -> &'static str {
        "vcard"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.server.feature(ns::VCARD);
        hooks.account.feature(ns::VCARD);
        for scope in [Scope::OwnAccount, Scope::OtherAccount] {
            hooks.iq_get(ns::VCARD, "vCard", scope, self.clone());
        }
        hooks.iq_set(ns::VCARD, "vCard", Scope::OwnAccount, self);
        hooks.iq_set(ns::VCARD, "vCard", Scope::OtherAccount, Arc::new(Forbidden));
    }
}

#[async_trait]
impl IqHandler for VCards {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        if request.is_set() {
            // A client's request comes from a full JID, and a privileged component's request names a recipient. A
            // request that the server itself makes for the account does neither.
            let is_from_server = request.from.resource().is_none() && request.stanza.to.is_none();
            if self.is_read_only && !is_from_server {
                return Err(
                    StanzaError::new(Condition::NotAllowed).with_text("Only an administrator can change your profile.")
                );
            }
            return self.set(context, request.from, VCard::parse(request.payload()?)?).await;
        }
        let mut card = load_vcard(context).await?;
        if let Some(card) = card.as_mut()
            && request.scope != Scope::OwnAccount
            && !self.publishes_all
        {
            privacy::redact(context, &context.account.jid, card).await?;
        }
        for extension in &self.extensions {
            extension.before_send(context, request.from, &mut card).await?;
        }
        match card {
            Some(card) => Ok(Some(card)),
            None if request.scope == Scope::OwnAccount => Err(Condition::ItemNotFound.into()),
            None => Err(Condition::ServiceUnavailable.into()),
        }
    }
}

/// The child of a vCard that says that the user saves it on the account page.
fn account_page_marker() -> Element {
    Element::new(vesta_engine::admin_requests::NAMESPACE, "from-account-page")
}

/// Removes a marker from a vCard, and returns whether it was there.
fn take_marker(card: &mut Element, marker: &Element) -> bool {
    card.take_child(marker.namespace(), marker.name()).is_some()
}

/// The change that stores a vCard, or deletes it if it is empty.
pub(crate) fn storage_change(card: &Element) -> Change {
    if card.nodes().is_empty() {
        Change::DataRemove { key: STORAGE_KEY.into() }
    } else {
        Change::DataPut { key: STORAGE_KEY.into(), value: card.to_bytes(ns::CLIENT) }
    }
}

pub(crate) async fn load_vcard(context: &Context<'_>) -> Result<Option<Element>, StanzaError> {
    let Some(bytes) = context.store().data(&context.account.jid, STORAGE_KEY).await? else { return Ok(None) };
    Element::parse(&bytes).map(Some).map_err(|error| {
        tracing::error!(account = %context.account.jid, %error, "stored vCard is corrupt; the user has to save it again");
        Condition::InternalServerError.into()
    })
}

#[cfg(test)]
mod tests {
    use vesta_engine::testing::World;

    use super::*;
    use crate::transcript::iq_error;

    const EMPTY_CARD: &str = "<vCard xmlns='vcard-temp'/>";
    const CARD: &str = "<vCard xmlns='vcard-temp'><FN>Juliet Capulet</FN><N><GIVEN>Juliet</GIVEN></N></vCard>";

    fn world(bytes_max: usize) -> World {
        World::new(vec![Arc::new(VCards::new(&Config { bytes_max, ..Config::default() }))])
    }

    /// §3.1 to §3.3: only the owner can write a vCard, and everybody can read it.
    #[test]
    fn vcard_is_writable_by_owner_and_readable_by_everyone() {
        let world = world(1000);
        let juliet = world.connect_available("juliet@example.com/balcony");
        juliet.sends(&format!("<iq type='get' id='v1' to='juliet@example.com'>{EMPTY_CARD}</iq>"));
        juliet.receives(&iq_error("id='v1' from='juliet@example.com'", EMPTY_CARD, "cancel", "item-not-found"));

        juliet.sends(&format!("<iq type='set' id='v2'>{CARD}</iq>"));
        juliet.receives("<iq type='result' id='v2'/>");
        juliet.sends(&format!("<iq type='get' id='v3' to='juliet@example.com'>{EMPTY_CARD}</iq>"));
        juliet.receives(&format!("<iq type='result' id='v3' from='juliet@example.com'>{CARD}</iq>"));

        let romeo = world.connect_available("romeo@example.net/orchard");
        romeo.sends(&format!("<iq type='get' id='v4' to='juliet@example.com'>{EMPTY_CARD}</iq>"));
        romeo.receives(&format!("<iq type='result' id='v4' from='juliet@example.com'>{CARD}</iq>"));
        world.nobody_receives_anything();
    }

    /// §3.3, T14: a missing vCard and a missing account get the same answer. §3.2: a write attempt does not distinguish
    /// them either.
    #[test]
    fn missing_vcard_and_missing_account_are_indistinguishable() {
        let world = world(1000);
        let romeo = world.connect_available("romeo@example.net/orchard");
        world.ensure_account("juliet@example.com");
        for to in ["juliet@example.com", "nobody@example.com"] {
            for (kind, payload, error_type, condition) in
                [("get", EMPTY_CARD, "cancel", "service-unavailable"), ("set", CARD, "auth", "forbidden")]
            {
                romeo.sends(&format!("<iq type='{kind}' id='v5' to='{to}'>{payload}</iq>"));
                romeo.receives(&iq_error(&format!("id='v5' from='{to}'"), payload, error_type, condition));
            }
        }
    }

    #[test]
    fn setting_an_empty_vcard_deletes_it() {
        let world = world(1000);
        let juliet = world.connect_available("juliet@example.com/balcony");
        for payload in [CARD, EMPTY_CARD] {
            juliet.sends(&format!("<iq type='set' id='v6' to='juliet@example.com'>{payload}</iq>"));
            juliet.receives("<iq type='result' id='v6' from='juliet@example.com'/>");
        }
        juliet.sends(&format!("<iq type='get' id='v7' to='juliet@example.com'>{EMPTY_CARD}</iq>"));
        juliet.receives(&iq_error("id='v7' from='juliet@example.com'", EMPTY_CARD, "cancel", "item-not-found"));
    }

    /// T33: a card above the limit is refused, and the old one stays.
    #[test]
    fn oversized_vcard_is_rejected() {
        let world = world(CARD.len());
        let juliet = world.connect_available("juliet@example.com/balcony");
        juliet.sends(&format!("<iq type='set' id='v8' to='juliet@example.com'>{CARD}</iq>"));
        juliet.receives("<iq type='result' id='v8' from='juliet@example.com'/>");
        let larger = CARD.replace("Juliet Capulet", "Juliet  Capulet");
        juliet.sends(&format!("<iq type='set' id='v9' to='juliet@example.com'>{larger}</iq>"));
        juliet.receives(&iq_error("id='v9' from='juliet@example.com'", &larger, "modify", "policy-violation"));
        juliet.sends(&format!("<iq type='get' id='v10' to='juliet@example.com'>{EMPTY_CARD}</iq>"));
        juliet.receives(&format!("<iq type='result' id='v10' from='juliet@example.com'>{CARD}</iq>"));
    }
}
