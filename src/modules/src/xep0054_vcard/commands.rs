//! The administrators' commands for an account's vCard.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::admin_requests::{GetAsOwner, SetAsOwner};
use vesta_management::Role::{UserManager, Viewer};
use vesta_management::coded::{Result, none_if_not_found};
use vesta_management::types::{Account, Done, OneAccount, Prose, parse_xml};
use vesta_management::{CommandContext, Declarations};
use vesta_xmpp::{BareJid, Element, ns};

use super::{STORAGE_KEY, account_page_marker};
use crate::entity::read_xml;

pub(crate) fn declare_commands(it: &mut Declarations) {
    let text = "Profile. Shows the name and contact details from the account's vCard.";
    it.define("user.profile", "GET /users/{account}/profile", Viewer, text, show_profile).allow_back_end();
    let text = "Edit profile. Omitted fields are cleared.";
    it.define("user.set-profile", "PUT /users/{account}/profile", UserManager, text, set_profile).allow_back_end();
    it.define("user.vcard", "GET /users/{account}/vcard", Viewer, "Whole vCard", show_vcard);
    it.define("user.set-vcard", "PUT /users/{account}/vcard", UserManager, "Replace vCard", set_vcard);
}

/// The common fields of a vCard.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Profile {
    /// The full name.
    pub name: Option<String>,
    /// The nickname that contacts see.
    pub nickname: Option<String>,
    /// The email address.
    pub email: Option<String>,
    /// The telephone number.
    pub phone: Option<String>,
    /// The name of the user's organisation.
    pub organisation: Option<String>,
    /// The job title.
    pub title: Option<String>,
}

/// The place of a profile's field in a vCard.
#[derive(Clone, Copy)]
struct FieldPath {
    /// The child of `<vCard/>`.
    outer: &'static str,
    /// The child of `outer` that holds the text. `None` if `outer` holds the text itself.
    inner: Option<&'static str>,
}

/// The places of the fields of [`Profile`], in the order of those fields.
const VCARD_FIELDS: [FieldPath; 6] = [
    FieldPath { outer: "FN", inner: None },
    FieldPath { outer: "NICKNAME", inner: None },
    FieldPath { outer: "EMAIL", inner: Some("USERID") },
    FieldPath { outer: "TEL", inner: Some("NUMBER") },
    FieldPath { outer: "ORG", inner: Some("ORGNAME") },
    FieldPath { outer: "TITLE", inner: None },
];

/// An account's whole vCard.
pub async fn fetch_vcard(call: &CommandContext, account: &BareJid) -> Result<Element> {
    call.require_account(account).await?;
    check_enabled(call, account.domain())?;
    let empty = Element::new(ns::VCARD, "vCard");
    let stored = none_if_not_found(call.request(account, GetAsOwner { query: empty.clone() }).await)?;
    Ok(stored.unwrap_or(empty))
}

/// The text of the first occurrence of a field.
fn read_field(card: &Element, FieldPath { outer, inner }: FieldPath) -> Option<String> {
    let field = card.child(ns::VCARD, outer)?;
    match inner {
        Some(inner) => field.child(ns::VCARD, inner).map(Element::text),
        None => Some(field.text()),
    }
}

async fn show_profile(call: CommandContext, OneAccount { account }: OneAccount) -> Result<Profile> {
    Ok(Profile::from_vcard(&fetch_vcard(&call, &account).await?))
}

impl Profile {
    fn from_vcard(card: &Element) -> Self {
        let [name, nickname, email, phone, organisation, title] = VCARD_FIELDS.map(|field| read_field(card, field));
        Self { name, nickname, email, phone, organisation, title }
    }

    /// Reads the profile directly from the database, which also works while the module is disabled.
    pub async fn load_from_database(call: &CommandContext, account: &BareJid) -> Result<Self> {
        let card = read_xml(call.database(), account, STORAGE_KEY).await?;
        Ok(card.as_ref().map(Self::from_vcard).unwrap_or_default())
    }
}

/// Saves an administrator's edit. If the edit changes the email address, password reset links go to the new address.
/// An unchanged address is not trusted for that, because a client may have written it. Nor is an address from a back
/// end, because a back end may not replace passwords.
pub async fn save_profile(call: &CommandContext, account: &BareJid, profile: Profile) -> Result<()> {
    let email_of = |profile: &Profile| profile.email.as_deref().unwrap_or_default().trim().to_owned();
    let old_email = email_of(&Profile::load_from_database(call, account).await?);
    let email = email_of(&profile);
    write_profile(call, account, profile).await?;
    if email != old_email && !call.is_back_end_caller() {
        call.database().set_default_recovery_email(account, &email).await?;
    }
    Ok(())
}

/// Writes the profile's fields into the account's vCard, and leaves the vCard's other fields unchanged.
pub async fn write_profile(call: &CommandContext, account: &BareJid, profile: Profile) -> Result<()> {
    let mut card = vcard_with_profile(call, account, profile).await?;
    // The marker tells the vCard module that an app has set the contact details, which it then hides from other users.
    if call.is_back_end_caller() {
        card.push(vesta_engine::login::app_marker());
    }
    call.request(account, SetAsOwner { query: card }).await
}

/// Like [`write_profile`], for the user's own edit. It does not change the user's name in the rosters of a group.
pub async fn write_own_profile(call: &CommandContext, account: &BareJid, profile: Profile) -> Result<()> {
    let card = vcard_with_profile(call, account, profile).await?;
    call.request(account, SetAsOwner { query: card.with_child(account_page_marker()) }).await
}

/// The account's vCard with the profile's fields.
async fn vcard_with_profile(call: &CommandContext, account: &BareJid, profile: Profile) -> Result<Element> {
    let Profile { name, nickname, email, phone, organisation, title } = profile;
    let mut card = fetch_vcard(call, account).await?;
    for (field, value) in VCARD_FIELDS.into_iter().zip([name, nickname, email, phone, organisation, title]) {
        if read_field(&card, field).unwrap_or_default() != value.as_deref().unwrap_or_default() {
            write_field(&mut card, field, value);
        }
    }
    Ok(card)
}

/// Sets or clears the first occurrence of a field. All occurrences move to the end of the vCard, and keep their order.
fn write_field(card: &mut Element, FieldPath { outer, inner }: FieldPath, value: Option<String>) {
    let mut taken = Vec::new();
    while let Some(occurrence) = card.take_child(ns::VCARD, outer) {
        taken.push(occurrence);
    }
    let mut occurrences = taken.into_iter();
    let first = occurrences.next().unwrap_or_else(|| Element::new(ns::VCARD, outer));
    let replacement = match inner {
        Some(inner) => with_inner_text(first, inner, value),
        None => value.map(|value| Element::new(ns::VCARD, outer).with_text(value)),
    };
    if let Some(replacement) = replacement {
        card.push(replacement);
    }
    for occurrence in occurrences {
        card.push(occurrence);
    }
}

/// Sets or removes the child `inner` of a field, and keeps its other children, such as the organisation's unit. Returns
/// `None` if no child has any text left.
fn with_inner_text(mut field: Element, inner: &'static str, value: Option<String>) -> Option<Element> {
    field.take_child(ns::VCARD, inner);
    if let Some(value) = value {
        field.push(Element::new(ns::VCARD, inner).with_text(value));
    }
    let has_text = field.children().any(|child| !child.text().is_empty());
    has_text.then_some(field)
}

/// Fails if the module is disabled at the domain.
pub fn check_enabled(call: &CommandContext, domain: &str) -> Result<()> {
    if call.engine().hooks(domain).is_none_or(|hooks| hooks.has_module("vcard")) {
        Ok(())
    } else {
        Err(invalid!("vcard-disabled", "modules.vcard is disabled at {domain}", domain).at("name"))
    }
}

#[derive(Deserialize, JsonSchema)]
struct NewProfile {
    /// The account, as user@domain.
    account: Account,
    #[serde(flatten)]
    profile: Profile,
}

async fn set_profile(call: CommandContext, NewProfile { account, profile }: NewProfile) -> Result<Done> {
    save_profile(&call, &account, profile).await?;
    done!("vcard-profile-saved", "Saved the profile of {account}.", account)
}

#[derive(Serialize, JsonSchema)]
struct VCard {
    #[schemars(extend("format" = "xml"))]
    vcard: String,
}

async fn show_vcard(call: CommandContext, OneAccount { account }: OneAccount) -> Result<VCard> {
    Ok(VCard { vcard: String::from_utf8_lossy(&fetch_vcard(&call, &account).await?.to_bytes("")).into_owned() })
}

#[derive(Deserialize, JsonSchema)]
struct NewVCard {
    /// The account, as user@domain.
    account: Account,
    /// A vCard element of XEP-0054. Without one, the vCard is cleared.
    vcard: Option<Prose>,
}

async fn set_vcard(call: CommandContext, NewVCard { account, vcard }: NewVCard) -> Result<Done> {
    let card = match vcard {
        Some(text) => parse_xml(&text).map_err(|error| error.at("vcard"))?,
        None => Element::new(ns::VCARD, "vCard"),
    };
    if !card.is(ns::VCARD, "vCard") {
        return Err(invalid!("vcard-invalid", "the element must be <vCard xmlns='vcard-temp'>").at("vcard"));
    }
    call.request(&account, SetAsOwner { query: card }).await?;
    done!("vcard-saved", "Saved the vCard of {account}.", account)
}
