//! The page on which users edit their profile and avatar.

use serde_json::json;
use vesta_identity::{ldap, oidc};
use vesta_modules::xep0054_vcard::commands::{Profile, write_own_profile, write_profile};
use vesta_modules::xep0054_vcard::photo::{self, Photo};
use vesta_wire::levels;
use vesta_xmpp::sasl::decode_base64;

use super::error::{PageError, PageResult};
use super::recovery_email;
use super::user::User;
use super::visit::{Visit, redirect_with_notice};
use crate::command_registry::is_storable_text;

/// The path of this page, relative to the folder of the account pages.
const PROFILE_PAGE: &str = "";
const FIELD_CHARACTERS_MAX: usize = 256;
/// In base64, an avatar of this size fits the default limits of a vCard and a stanza. The page's script scales larger
/// photos.
const AVATAR_BYTES_MAX: usize = 90 * 1024;

/// Whether the boolean setting `key` is true for the user's domain.
fn is_enabled(visit: &Visit, user: &User, key: &str) -> PageResult<bool> {
    Ok(visit.admin.applied_value(user.account.domain(), key)? == "true")
}

/// The fields that the user cannot change, because administrators, a directory or an identity provider fill them.
fn managed_fields(visit: &Visit, user: &User) -> PageResult<Vec<&'static str>> {
    if is_enabled(visit, user, "modules.vcard.read_only")? {
        let mut fields = vec!["name", "nickname", "email", "phone", "organisation", "title"];
        // With PEP, a client can publish an avatar despite the read-only vCard, so the page allows it too.
        if !is_enabled(visit, user, "modules.pep.enabled")? {
            fields.push("avatar");
        }
        return Ok(fields);
    }
    Ok(match user.access.owning_provider() {
        Some(oidc::PROVIDER_NAME) => vec!["name", "email"],
        Some(ldap::PROVIDER_NAME) => {
            let ldap::Attributes { name, email, phone, organisation, title, .. } =
                visit.admin.identity_settings(user.account.domain())?.ldap.vcard;
            let fields =
                [("name", name), ("email", email), ("phone", phone), ("organisation", organisation), ("title", title)];
            fields.into_iter().filter(|(_, attributes)| !attributes.is_empty()).map(|(field, _)| field).collect()
        }
        _ => Vec::new(),
    })
}

pub(super) async fn show(visit: &Visit, user: &User) -> PageResult {
    if !user.policy.has_profiles {
        return user.render(visit, "profile", json!({}));
    }
    let call = visit.admin.unrestricted_module_call();
    let profile = Profile::load_from_database(&call, &user.account).await?;
    let avatar = photo::load(&call, &user.account).await?;
    let recovery = recovery_email::to_view(visit, user).await?;
    let page = json!({
        "profile": profile,
        "avatar": avatar,
        "managed": managed_fields(visit, user)?,
        "recovery": recovery,
    });
    user.render(visit, "profile", page)
}

/// Fails unless `text` is a valid value of the profile's `field`.
fn check_text(field: &'static str, text: &str) -> PageResult<()> {
    if text.chars().count() > FIELD_CHARACTERS_MAX || text.contains(char::is_control) || !is_storable_text(text) {
        return Err(PageError::invalid(field, "unusable-text"));
    }
    if field == "email" && !text.is_empty() && text.parse::<lettre::Address>().is_err() {
        return Err(PageError::invalid(field, "email"));
    }
    Ok(())
}

/// Copies the edited fields into the profile, and returns their names.
fn apply_form(visit: &Visit, managed: &[&str], profile: &mut Profile) -> PageResult<Vec<&'static str>> {
    let Profile { name, nickname, email, phone, organisation, title } = profile;
    let fields = [
        ("name", name),
        ("nickname", nickname),
        ("email", email),
        ("phone", phone),
        ("organisation", organisation),
        ("title", title),
    ];
    let mut changed = Vec::new();
    for (field, value) in fields {
        // A browser removes the line breaks from a field's value.
        let shown = value.as_deref().unwrap_or_default().replace(['\r', '\n'], "");
        let Some(text) = visit.form.get(field).map(|text| text.trim()) else { continue };
        let is_unchanged = text == shown.trim();
        if is_unchanged {
            continue;
        }
        if managed.contains(&field) {
            return Err(PageError::invalid(field, "not-allowed"));
        }
        check_text(field, text)?;
        *value = (!text.is_empty()).then(|| text.to_owned());
        changed.push(field);
    }
    Ok(changed)
}

pub(super) async fn save(visit: &Visit, user: &User) -> PageResult {
    if !user.policy.has_profiles {
        return Err(PageError::NOT_ALLOWED);
    }
    let call = visit.admin.unrestricted_module_call();
    let mut profile = Profile::load_from_database(&call, &user.account).await?;
    let changed = apply_form(visit, &managed_fields(visit, user)?, &mut profile)?;
    if changed.is_empty() {
        return Ok(redirect_with_notice(PROFILE_PAGE, "unchanged"));
    }
    if visit.admin.router.feature_level() >= levels::OWN_PROFILE_EDITS {
        write_own_profile(&call, &user.account, profile).await?;
    } else {
        write_profile(&call, &user.account, profile).await?;
    }
    user.record_change(visit, "user.set-profile", &changed).await;
    Ok(redirect_with_notice(PROFILE_PAGE, "profile"))
}

pub(super) async fn upload_avatar(visit: &Visit, user: &User) -> PageResult {
    let not_an_image = || PageError::invalid("avatar", "not-an-image");
    let bytes = decode_base64(visit.field("avatar")).map_err(|_| not_an_image())?;
    if !photo::is_complete(&bytes) {
        return Err(not_an_image());
    }
    let avatar = Photo::from_bytes(&bytes).ok_or_else(not_an_image)?;
    if bytes.len() > AVATAR_BYTES_MAX {
        return Err(PageError::invalid("avatar", "too-large"));
    }
    set_avatar(visit, user, Some(avatar)).await.map_err(|error| error.at("avatar"))
}

/// Replaces the avatar, or removes it if `avatar` is `None`.
pub(super) async fn set_avatar(visit: &Visit, user: &User, avatar: Option<Photo>) -> PageResult {
    if !user.policy.has_profiles {
        return Err(PageError::NOT_ALLOWED);
    }
    if managed_fields(visit, user)?.contains(&"avatar") {
        return Err(PageError::NOT_ALLOWED);
    }
    let notice = if avatar.is_some() { "avatar" } else { "avatar-removed" };
    photo::save(&visit.admin.unrestricted_module_call(), &user.account, avatar).await?;
    user.record_change(visit, "user.set-profile", &["avatar"]).await;
    Ok(redirect_with_notice(PROFILE_PAGE, notice))
}
