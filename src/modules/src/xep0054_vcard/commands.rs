//! The administrators' commands for an account's vCard.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::admin_requests::{GetAsOwner, SetAsOwner};
use vesta_management::Role::{UserManager, Viewer};
use vesta_management::coded::{Result, none_if_not_found};
use vesta_management::types::{Account, Done, OneAccount, Prose, parse_xml};
use vesta_management::{CommandContext, Declarations};
use vesta_xmpp::{BareJid, Element, ns};

use super::STORAGE_KEY;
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

/// For each field of [`Profile`]: its vCard element, and the child element that holds its text, if any.
const VCARD_FIELDS: [(&str, Option<&str>); 6] = [
    ("FN", None),
    ("NICKNAME", None),
    ("EMAIL", Some("USERID")),
    ("TEL", Some("NUMBER")),
    ("ORG", Some("ORGNAME")),
    ("TITLE", None),
];

/// An account's whole vCard.
pub async fn fetch_vcard(call: &CommandContext, account: &BareJid) -> Result<Element> {
    call.require_account(account).await?;
    check_enabled(call, account.domain())?;
    let empty = Element::new(ns::VCARD, "vCard");
    Ok(none_if_not_found(call.request(account, GetAsOwner { query: empty.clone() }).await)?.unwrap_or(empty))
}

fn read_field(card: &Element, (outer, inner): (&str, Option<&str>)) -> Option<String> {
    let field = card.child(ns::VCARD, outer)?;
    Some(inner.map_or(Some(field), |inner| field.child(ns::VCARD, inner))?.text())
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
    let Profile { name, nickname, email, phone, organisation, title } = profile;
    let mut card = fetch_vcard(call, account).await?;
    for (field, value) in VCARD_FIELDS.into_iter().zip([name, nickname, email, phone, organisation, title]) {
        if read_field(&card, field).unwrap_or_default() != value.as_deref().unwrap_or_default() {
            write_field(&mut card, field, value);
        }
    }
    let card = card.with_children(call.is_back_end_caller().then(vesta_engine::login::app_marker));
    call.request(account, SetAsOwner { query: card }).await
}

/// Replaces the first occurrence of a field, which stays ahead of the others.
fn write_field(card: &mut Element, (outer, inner): (&'static str, Option<&'static str>), value: Option<String>) {
    let mut taken = Vec::new();
    while let Some(occurrence) = card.take_child(ns::VCARD, outer) {
        taken.push(occurrence);
    }
    let mut occurrences = taken.into_iter();
    let mut first = occurrences.next().unwrap_or_else(|| Element::new(ns::VCARD, outer));
    let mut replacement = value.map(|value| Element::new(ns::VCARD, inner.unwrap_or(outer)).with_text(value));
    if let Some(inner) = inner {
        first.take_child(ns::VCARD, inner);
        // Keep other text, such as the organisation's unit.
        let field = first.with_children(replacement);
        let has_text = field.children().any(|child| !child.text().is_empty());
        replacement = has_text.then_some(field);
    }
    for element in replacement.into_iter().chain(occurrences) {
        card.push(element);
    }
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
    let card = vcard.map_or_else(|| Ok(Element::new(ns::VCARD, "vCard")), |text| parse_xml(&text));
    let card = card.map_err(|error| error.at("vcard"))?;
    if !card.is(ns::VCARD, "vCard") {
        return Err(invalid!("vcard-invalid", "the element must be <vCard xmlns='vcard-temp'>").at("vcard"));
    }
    call.request(&account, SetAsOwner { query: card }).await?;
    done!("vcard-saved", "Saved the vCard of {account}.", account)
}
