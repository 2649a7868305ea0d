//! Loads, caches and saves an account's push registrations, oldest first. A registration is *valid* until the account's
//! credential generation rises, as after a password change.
//!
//! The list is one value. Each device of the built-in app server also has an empty value under its [`token_key`], by
//! which the store's index of keys finds the accounts that hold a token.

use std::collections::BTreeSet;
use std::sync::Arc;

use vesta_engine::hooks::Context;
use vesta_engine::login::AccountAccess;
use vesta_engine::store::Change;
use vesta_engine::{Session, Slot, Store, StoreError, Timestamp};
use vesta_xmpp::{BareJid, Element};

use super::registration::Registration;
use crate::entity::parse_stored_xml;

pub(crate) const STORAGE_KEY: &str = "push";
/// The signal by which an account tells the built-in app server that it has removed or disabled a device.
pub(super) const DEVICE_REMOVED_SIGNAL: &str = "push-device-removed";
/// How long a check of the credential generation holds for an offline account. A revocation removes registrations at
/// once, so this only bounds the effect of one that was interrupted.
const ACCESS_CHECK_INTERVAL_MS: u64 = 300_000;

pub(super) type Registrations = Arc<[Registration]>;

/// The stored list, unless it is empty.
struct Cached(Registrations);

/// When all cached registrations were last found valid.
struct ValidAt(Timestamp);

pub(super) fn token_key(token_hash: &str) -> String {
    format!("push-token-{token_hash}")
}

pub(super) fn enabled_tokens(all: &[Registration]) -> impl Iterator<Item = &str> {
    all.iter().flat_map(|it| &it.native).filter(|it| it.is_enabled).map(|it| it.address.token.as_str())
}

fn parse(value: &[u8]) -> Result<Vec<Registration>, StoreError> {
    let all = parse_stored_xml(value)?.children().map(Registration::parse_stored).collect::<Option<_>>();
    all.ok_or_else(|| StoreError::Broken("a stored push registration is invalid".into()))
}

fn is_valid(registration: &Registration, access: Option<&AccountAccess>) -> bool {
    access.is_some_and(|access| access.check_credential(registration.generation).is_ok())
}

/// Reads the valid registrations outside the account's events.
pub(super) async fn read_valid(store: &dyn Store, account: &BareJid) -> Result<Vec<Registration>, StoreError> {
    let Some(value) = store.data(account, STORAGE_KEY).await? else { return Ok(Vec::new()) };
    let mut all = parse(&value)?;
    let access = store.access(account).await?;
    all.retain(|it| is_valid(it, access.as_ref()));
    Ok(all)
}

/// The number of the account's devices that get notifications while they sleep.
///
/// # Errors
/// The store fails.
pub async fn count_enabled_devices(store: &dyn Store, account: &BareJid) -> Result<usize, StoreError> {
    Ok(read_valid(store, account).await?.iter().filter(|it| it.is_enabled()).count())
}

/// Loads the registrations of the account's current credential generation, which rises when its earlier logins must
/// end.
pub(super) async fn load_valid(context: &mut Context<'_>) -> Result<Registrations, StoreError> {
    let all = load_all(context).await?;
    let is_recent = |ValidAt(time): &ValidAt| time.0.abs_diff(context.now().0) < ACCESS_CHECK_INTERVAL_MS;
    let needs_query = context.account.cached::<AccountAccess>().is_none();
    // A recent check is trusted only if a new one would cost a database query.
    if all.is_empty() || (needs_query && context.account.cached().is_some_and(is_recent)) {
        return Ok(all);
    }
    let access = context.access().await?;
    if all.iter().all(|it| is_valid(it, access.as_ref())) {
        let now = context.now();
        context.account.cache_sized(ValidAt(now), size_of::<ValidAt>());
        return Ok(all);
    }
    context.account.forget_cached::<ValidAt>();
    Ok(all.iter().filter(|it| is_valid(it, access.as_ref())).cloned().collect())
}

/// The registrations if they are cached. It never reads.
pub(super) fn cached(context: &Context<'_>) -> Option<Registrations> {
    context.account.cached().map(|Cached(all)| all.clone())
}

/// Loads all registrations, including those of earlier credential generations.
pub(super) async fn load_all(context: &mut Context<'_>) -> Result<Registrations, StoreError> {
    if let Some(all) = cached(context) {
        return Ok(all);
    }
    let Some(value) = context.read_value(STORAGE_KEY).await? else { return Ok(Registrations::default()) };
    Ok(cache(context, parse(&value)?, value.len()))
}

/// Caches a list unless it is empty, and returns it in its shared form.
fn cache(context: &mut Context<'_>, all: Vec<Registration>, stored_bytes: usize) -> Registrations {
    let all = Registrations::from(all);
    if !all.is_empty() {
        // The strings and elements on the heap are estimated at twice the size of the stored XML.
        let heap_bytes = 2 * stored_bytes;
        context.account.cache_sized(Cached(all.clone()), size_of_val(&*all) + heap_bytes);
    }
    all
}

/// The changes that remove the keys of the tokens that only `earlier` has, and add those that only `current` has.
fn token_key_changes(earlier: &[Registration], current: &[Registration]) -> Vec<Change> {
    let token_hashes = |all: &[Registration]| BTreeSet::from_iter(all.iter().filter_map(Registration::token_hash));
    let before = token_hashes(earlier);
    let after = token_hashes(current);
    let removed = before.difference(&after).map(|hash| Change::DataRemove { key: token_key(hash) });
    let added = after.difference(&before).map(|hash| Change::DataPut { key: token_key(hash), value: "".into() });
    removed.chain(added).collect()
}

/// Replaces the account's list. Then updates what depends on the list: the queued notifications, the sessions' right
/// to hibernate, and the cache.
pub(super) async fn save(context: &mut Context<'_>, all: Vec<Registration>) -> Result<(), StoreError> {
    let earlier = load_all(context).await?;
    let value = Element::new("", "push").with_children(all.iter().map(Registration::to_element)).to_bytes("");
    let key = STORAGE_KEY.to_owned();
    let stored_bytes = value.len();
    let mut changes = vec![if all.is_empty() { Change::DataRemove { key } } else { Change::DataPut { key, value } }];
    changes.extend(token_key_changes(&earlier, &all));
    context.account.forget_cached::<Cached>();
    context.account.forget_cached::<ValidAt>();
    context.write(changes).await?;
    let has_lost_device = enabled_tokens(&earlier).any(|token| enabled_tokens(&all).all(|it| it != token));
    if has_lost_device {
        context.signal(DEVICE_REMOVED_SIGNAL, "", Default::default(), &[context.account.jid.clone().into()]);
    }
    for session in context.sessions() {
        allow_hibernation(context, &session, &all).await;
    }
    cache(context, all, stored_bytes);
    context.reload_filters().await
}

/// Saves the list with a new registration, which replaces that of the same target, or the oldest if the list is full.
pub(super) async fn save_with(
    context: &mut Context<'_>,
    mut all: Vec<Registration>,
    new: Registration,
    limit: usize,
) -> Result<(), StoreError> {
    all.retain(|it| it.target != new.target);
    all.push(new);
    // The new registration stays even if the limit is 0.
    let excess = all.len().saturating_sub(limit.max(1));
    all.drain(..excess);
    save(context, all).await
}

/// Removes the selected registrations, and returns their number.
pub(super) async fn remove(
    context: &mut Context<'_>,
    is_selected: impl Fn(&Registration) -> bool + Send,
) -> Result<usize, StoreError> {
    let all = load_all(context).await?;
    let kept = Vec::from_iter(all.iter().filter(|it| !is_selected(it)).cloned());
    let count = all.len() - kept.len();
    if count > 0 {
        save(context, kept).await?;
    }
    Ok(count)
}

/// Lets a session hibernate (stay resumable for days) if its resource has a push registration. Guest sessions never
/// hibernate, because anybody can create them.
pub(super) async fn allow_hibernation(context: &Context<'_>, session: &Session, all: &[Registration]) {
    let may_hibernate = all.iter().any(|it| it.is_enabled() && it.resource == session.jid.resource())
        && !context.is_guest(&session.jid);
    // Setting the session's flag fails only when this router stops leading the shard. It is tried again when the
    // session is detached.
    if let Err(error) = context.set_slot(session, Slot::WAKEABLE_BY_PUSH, may_hibernate.then(Default::default)).await {
        tracing::debug!(session = %session.jid, ?error, "cannot mark a session with push notifications");
    }
}
