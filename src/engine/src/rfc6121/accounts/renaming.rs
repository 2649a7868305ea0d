//! The shard leaders' [steps](RenameStep) of a rename. The administration layer sends them in order, so no account
//! waits for another.
//!
//! A *holder* is an account or service entity whose roster or values contain the old address.

use vesta_requests::Encoded;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{BareJid, Envelope, PresenceType, StanzaError, StanzaType, StreamError};

use super::admin_requests::{Busy, StepOf};
use super::grants::is_granted_to;
use super::revocation::RevocationCause;
use super::{lifecycle, ownership, revocation};
use crate::api::hooks::{Context, Flow, IqAnswer};
use crate::data::access::{INTERNAL_PROVIDER, SELF_REGISTERED_KEY};
use crate::data::delivery_class::DeliveryClass;
use crate::data::identity::identity_key;
use crate::data::rename::{Rename, RenameStep, StoredValues};
use crate::data::roster::{RosterItem, Subscription, is_subscribed_to_contact};
use crate::data::store::{Change, StoreError};
use crate::rfc6121::roster::saving;
use crate::rfc6121::routing::filter;

/// Runs one step in the current account or service entity. `holder` is set if the step is instead for a holder that has
/// no leader, because its domain is not served. The answer is `Busy` if the account is not drained yet, and empty
/// otherwise.
pub(super) async fn run_step(
    context: &mut Context<'_>,
    StepOf(rename, step): StepOf,
    holder: Option<BareJid>,
) -> IqAnswer {
    let pending = context.store().pending_rename(&rename.old).await?.filter(|it| it.rename == rename);
    let is_old = context.account.jid == rename.old;
    let is_new = context.account.jid == rename.new;
    // A rename is pending from the account's move until the rename is complete.
    let is_pending = pending.is_some();
    // Logins are blocked only until `Adopt` and `Resubscribe` have run. A late copy of either step must do nothing,
    // because it would end the sessions or subscriptions that the user has begun since.
    let blocks_login = pending.is_some_and(|pending| pending.blocks_login);
    match step {
        RenameStep::Drain if is_old => {
            close_sessions(context, &rename).await;
            let is_busy = context.session_count() > 0 || context.account.has_pending_writes();
            return Ok(is_busy.then(|| Busy {}.encode()));
        }
        RenameStep::Move if is_old && !is_pending => move_account(context, &rename).await?,
        RenameStep::Adopt if is_new && blocks_login => {
            // The cache may still say that no account has the new name.
            context.account.reset(lifecycle::EXISTENCE_UNKNOWN);
            revocation::revoke_derived_credentials(context, RevocationCause::Owner).await?;
        }
        // The leader that moved the account may have died before it closed the last sessions.
        RenameStep::Update if is_old && is_pending => {
            context.account.reset(lifecycle::KNOWN_MISSING);
            close_sessions(context, &rename).await;
        }
        RenameStep::Update if is_pending => match holder {
            Some(holder) => update_in_store(context, &holder, &rename).await?,
            None => update_references(context, &rename).await?,
        },
        RenameStep::Resubscribe if is_new && blocks_login => resubscribe(context, &rename).await?,
        RenameStep::Reload => {
            context.account.clear_module_caches();
            context.invalidate_access();
        }
        // A delayed request for a step that is complete.
        _ => {}
    }
    Ok(None)
}

async fn close_sessions(context: &Context<'_>, rename: &Rename) {
    let text = format!("The account is being renamed. Log in as {}, or as before if that fails.", rename.new);
    lifecycle::end_other_sessions(context, || StreamError::new(StreamCondition::NotAuthorized).with_text(text.clone()))
        .await;
}

/// Moves the account to its new name in the store, which makes the rename pending.
async fn move_account(context: &mut Context<'_>, rename: &Rename) -> Result<(), StanzaError> {
    let access = context.reload_access().await?.ok_or(Condition::ItemNotFound)?;
    if access.is_external() {
        return Err(StanzaError::new(Condition::NotAllowed).with_text("an identity provider owns the account"));
    }
    // The links to external providers are removed, because single sign-on has vouched for the old name only.
    let links = access.provider_links.into_iter().map(|(key, _)| key);
    let links = links.filter(|key| key != SELF_REGISTERED_KEY && *key != identity_key(INTERNAL_PROVIDER));
    let mut changes = Vec::from_iter(links.map(|key| Change::DataRemove { key }));
    // The account is marked as internal, so that a directory's user of the new name cannot take it over.
    let has_external_password_provider = context.login_policy().password_providers().next().is_some();
    if has_external_password_provider {
        changes.push(ownership::put_empty_provider_link(context, INTERNAL_PROVIDER));
    }
    changes.extend(context.former_name_change().await?);
    let ports = context.ports;
    // A write that fails may still have committed, so the account's existence is unknown until the store confirms it.
    context.account.reset(lifecycle::EXISTENCE_UNKNOWN);
    let moved = ports.yield_if_fenced(ports.store().begin_rename(ports.fence(), rename, changes, ports.now()).await);
    context.invalidate_access();
    if moved? {
        context.account.reset(lifecycle::KNOWN_MISSING);
        close_sessions(context, rename).await;
    }
    Ok(())
}

/// Replaces the old address in the data of the current account or service entity.
async fn update_references(context: &mut Context<'_>, rename: &Rename) -> Result<(), StanzaError> {
    let hooks = context.hooks;
    let holder = context.account.jid.clone();
    let is_account = context.routes.is_host(holder.domain());
    // The holder may itself have been renamed a moment ago.
    if context.account.is_known_missing() {
        context.account.reset(lifecycle::EXISTENCE_UNKNOWN);
    }
    if !context.account_exists().await? {
        return Ok(());
    }
    context.wait_for_fence().await?;
    if is_account {
        filter::load(context).await?;
    }
    if let Flow::Reject(error) = hooks.account_renamed.run(context, &mut rename.clone()).await {
        return Err(error);
    }
    let changes = value_changes(context, &holder, rename).await?;
    if !changes.is_empty() {
        context.account.clear_module_caches();
        context.account.filter_rules = None;
        context.write(changes).await?;
    }
    if is_account {
        // The filter rules are loaded again, because the changes above may have dropped them.
        filter::load(context).await?;
        let items = Vec::from_iter(context.roster().await?.items().flat_map(|item| replacement_items(item, rename)));
        for item in items {
            saving::save_item(context, item).await?.send(context);
        }
    }
    Ok(())
}

/// Like [`update_references`], for a holder that has no leader, because its service is disabled or its host was
/// removed.
async fn update_in_store(context: &Context<'_>, holder: &BareJid, rename: &Rename) -> Result<(), StoreError> {
    let ports = context.ports;
    let mut changes = value_changes(context, holder, rename).await?;
    let roster = ports.store().roster(holder).await?;
    let version = saving::next_version(ports, roster.version);
    for item in roster.items.iter().flat_map(|item| replacement_items(item, rename)) {
        changes.push(if item.is_blank() {
            Change::RosterRemove { version, contact: item.contact }
        } else {
            Change::RosterPut { version, item }
        });
    }
    ports.yield_if_fenced(ports.store().write(ports.fence(), holder, changes).await)
}

/// The changes that move a holder's grants and bans to the new address, and apply the modules' rewriters.
async fn value_changes(context: &Context<'_>, holder: &BareJid, rename: &Rename) -> Result<Vec<Change>, StoreError> {
    let hooks = context.deployment.owning_host_hooks(holder.domain()).unwrap_or(context.hooks);
    // A service can declare that only its grants need rewriting, which saves reading all values of its entities.
    let reads_only_grants = hooks.domains_renaming_only_grants.iter().any(|domain| domain == holder.domain());
    let before = StoredValues::from_iter(if reads_only_grants {
        context.store().data_granted_to(holder, &rename.old).await?
    } else {
        context.store().all_data(holder).await?
    });
    let mut after = before.clone();
    for (key, value) in before.iter().filter(|(key, _)| is_granted_to(key, &rename.old)) {
        after.remove(key);
        let prefix = &key[..key.len() - rename.old.as_str().len()];
        after.insert([prefix, rename.new.as_str()].concat(), value.clone());
    }
    for (_, rewrite) in &hooks.rename_rewriters {
        rewrite(rename, holder, &mut after);
    }
    let removed = before.keys().filter(|key| !after.contains_key(*key));
    let mut changes = Vec::from_iter(removed.map(|key| Change::DataRemove { key: key.clone() }));
    let changed = after.into_iter().filter(|(key, value)| before.get(key) != Some(value));
    changes.extend(changed.map(|(key, value)| Change::DataPut { key, value }));
    Ok(changes)
}

/// The items to save in place of `item`. The blank item that deletes the old contact comes last, so an interruption
/// loses nothing.
fn replacement_items(item: &RosterItem, rename: &Rename) -> Vec<RosterItem> {
    let request = item.pending_in.as_ref().and_then(|request| rename.apply_to_stanza(request));
    match (rename.apply(item.contact.as_str()), request) {
        (Some(contact), request) => vec![
            RosterItem { contact, pending_in: request.or_else(|| item.pending_in.clone()), ..item.clone() },
            RosterItem::new(item.contact.clone()),
        ],
        // The contact is someone else, but its stored subscription request is addressed to the old name.
        (None, pending_in @ Some(_)) => vec![RosterItem { pending_in, ..item.clone() }],
        (None, None) => Vec::new(),
    }
}

/// Ends the old address's subscriptions with other servers and components. The new address asks to subscribe to the
/// contacts to which the account was subscribed, and pre-approves the contacts who were subscribed to it.
async fn resubscribe(context: &mut Context<'_>, rename: &Rename) -> Result<(), StoreError> {
    filter::load(context).await?;
    let routes = context.routes;
    let is_remote = |item: &&RosterItem| !routes.is_host(item.contact.domain()) && !item.contact.is_full();
    let items = Vec::from_iter(context.roster().await?.items().filter(is_remote).cloned());
    for item in items {
        let pending_out = item.pending_out || is_subscribed_to_contact(&item);
        let approved = item.approved || matches!(item.subscription, Subscription::From | Subscription::Both);
        let presence = |kind, from: &BareJid| Envelope::new(StanzaType::Presence(kind)).with_from(from.clone());
        let mut stanzas = Vec::new();
        if pending_out {
            stanzas.push(presence(PresenceType::Unsubscribe, &rename.old));
        }
        if approved || item.pending_in.is_some() {
            stanzas.push(presence(PresenceType::Unsubscribed, &rename.old));
        }
        let request = presence(PresenceType::Subscribe, &rename.new);
        if pending_out && context.may_send(&request, &item.contact) {
            stanzas.push(request);
        }
        if context.domain_kind(item.contact.domain()).is_some() {
            for stanza in stanzas {
                context.send(DeliveryClass::Durable, stanza, std::slice::from_ref(&item.contact));
            }
        }
        let item = RosterItem { subscription: Subscription::None, pending_out, pending_in: None, approved, ..item };
        saving::save_item(context, item).await?.send(context);
    }
    Ok(())
}
