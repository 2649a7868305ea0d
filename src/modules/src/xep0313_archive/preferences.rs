//! XEP-0441: a user's archiving preferences.
//!
//! An account's preferences are stored under one key. They are cached with the account after the first read, so a
//! message needs no store query for them.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::admin_requests::SetAsOwner;
use vesta_engine::hooks::{Context, Hooks, IqAnswer, IqHandler, IqRequest, Scope};
use vesta_engine::store::Change;
use vesta_engine::{DomainKind, StoreError};
use vesta_management::CommandContext;
use vesta_management::coded;
use vesta_management::personal_data::{AccountData, Erasure};
use vesta_xmpp::payload::archive::{Policy, Preferences};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Jid, StanzaError, ns};

/// The key of an account's preferences in the store.
pub(crate) const STORAGE_KEY: &str = "archive";

/// The account's cached preferences, or `None` if it has set none.
#[derive(Debug)]
struct CachedPreferences(Option<Preferences>);

/// Answers `<prefs/>`.
struct PreferencesHandler {
    default_policy: Policy,
    addresses_max: usize,
}

pub(super) fn register(default_policy: Policy, addresses_max: usize, hooks: &mut Hooks) {
    let handler = Arc::new(PreferencesHandler { default_policy, addresses_max });
    hooks.iq_get(ns::ARCHIVE, "prefs", Scope::OwnAccount, handler.clone());
    hooks.iq_set(ns::ARCHIVE, "prefs", Scope::OwnAccount, handler);
    hooks.add_rename_rewriter(Some(STORAGE_KEY), |rename, _, values| {
        crate::rename::rewrite_xml(rename, values, STORAGE_KEY, "jid")
    });
}

/// Whether the account's preferences allow archiving messages to and from `peer`.
///
/// # Errors
/// Fails if the preferences or the roster are not cached and cannot be read from the store.
pub(super) async fn is_archiving_allowed(
    context: &mut Context<'_>,
    default: Policy,
    peer: &Jid,
) -> Result<bool, StoreError> {
    load_into_cache(context).await?;
    let preferences = cached_preferences(context);
    let is_in = |list: &[Jid]| list.iter().any(|jid| matches_peer(jid, peer));
    if let Some(preferences) = preferences {
        // XEP-0441 §2: a JID that is in both lists is not archived.
        if is_in(&preferences.never) {
            return Ok(false);
        }
        if is_in(&preferences.always) {
            return Ok(true);
        }
    }
    match preferences.map_or(default, |preferences| preferences.default) {
        Policy::Always => Ok(true),
        Policy::Never => Ok(false),
        Policy::Roster => {
            let contact = peer.to_bare().into();
            Ok(context.roster().await?.get(&contact).is_some_and(|item| item.listed))
        }
    }
}

/// Erases an account's JID from other accounts' archiving preferences.
pub(crate) struct PreferencesPersonalData;

#[async_trait::async_trait]
impl AccountData for PreferencesPersonalData {
    async fn erase(&self, call: &CommandContext, erasure: &mut Erasure) -> coded::Result<()> {
        crate::erasure::erase_from_values(call, erasure, DomainKind::Host, STORAGE_KEY, erase_request).await
    }
}

/// Builds the request that removes `account` from the stored preferences. `None` if they do not list it.
fn erase_request(stored: &Element, account: &BareJid) -> Option<SetAsOwner> {
    let mut preferences = Preferences::parse(stored).ok()?;
    let count = preferences.always.len() + preferences.never.len();
    for list in [&mut preferences.always, &mut preferences.never] {
        list.retain(|jid| jid.bare_str() != account.as_str());
    }
    let is_changed = preferences.always.len() + preferences.never.len() < count;
    is_changed.then(|| SetAsOwner { query: preferences.to_element() })
}

/// Whether a listed JID matches `peer`. A bare JID matches all of its resources.
fn matches_peer(listed: &Jid, peer: &Jid) -> bool {
    if listed.is_full() { listed == peer } else { listed.as_str() == peer.bare_str() }
}

/// Makes sure that the preferences are cached.
async fn load_into_cache(context: &mut Context<'_>) -> Result<(), StoreError> {
    if context.account.cached::<CachedPreferences>().is_some() {
        return Ok(());
    }
    let stored = context.read_value(STORAGE_KEY).await?;
    let preferences = match stored {
        Some(bytes) => {
            let corrupt =
                || StoreError::Broken(format!("the archive preferences of {} can't be read", context.account.jid));
            Some(parse_stored(&bytes).ok_or_else(corrupt)?)
        }
        None => None,
    };
    context.account.cache(CachedPreferences(preferences));
    Ok(())
}

/// Parses stored preferences. `None` if they are corrupt.
fn parse_stored(bytes: &[u8]) -> Option<Preferences> {
    let element = Element::parse(bytes).ok()?;
    Preferences::parse(&element).ok()
}

fn cached_preferences<'a>(context: &'a Context<'_>) -> Option<&'a Preferences> {
    context.account.cached::<CachedPreferences>().and_then(|cached| cached.0.as_ref())
}

#[async_trait]
impl IqHandler for PreferencesHandler {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        let payload = request.payload()?;
        if request.is_set() {
            self.set(context, Preferences::parse(&payload)?).await?;
        }
        load_into_cache(context).await?;
        let defaults = Preferences { default: self.default_policy, always: Vec::new(), never: Vec::new() };
        Ok(Some(cached_preferences(context).unwrap_or(&defaults).to_element()))
    }
}

impl PreferencesHandler {
    async fn set(&self, context: &mut Context<'_>, preferences: Preferences) -> Result<(), StanzaError> {
        if preferences.always.len() + preferences.never.len() > self.addresses_max {
            let text = format!("Archiving preferences can list at most {} addresses.", self.addresses_max);
            return Err(StanzaError::new(Condition::PolicyViolation).with_text(text));
        }
        let value = preferences.to_element().to_bytes("");
        // The stored value is uncertain until the write succeeds, so drop the cached one first.
        context.account.forget_cached::<CachedPreferences>();
        context.write(vec![Change::DataPut { key: STORAGE_KEY.into(), value }]).await?;
        context.account.cache(CachedPreferences(Some(preferences)));
        Ok(())
    }
}
