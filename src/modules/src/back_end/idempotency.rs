//! Makes all requests with the same idempotency key send only one message. The first attempt stores the message's id
//! under the key before it sends anything. Each repeat sends the message with that id, unless an attempt has succeeded,
//! and the shards deduplicate it. So attempts need no lock, and a dead router blocks no key.
//!
//! The *holder* of a key is the stored record of the request that has taken it.

use std::collections::BTreeSet;
use std::time::Duration;

use vesta_engine::{Timestamp, submission};
use vesta_management::CommandContext;
use vesta_management::coded::Result;
use vesta_management::database::KeyedRequest;
use vesta_management::types::DAY_MS;
use vesta_xmpp::BareJid;
use vesta_xmpp::hash::digest128;

use super::delivery::Attempt;
use super::draft::Draft;

const KEY_BYTES_MAX: usize = 255;
const KEY_LIFETIME_MS: u64 = DAY_MS;
/// Beyond this many keys, a domain's oldest ones expire early (P7).
const KEYS_PER_DOMAIN_MAX: u64 = 2_000_000;
pub(super) const PRUNE_INTERVAL: Duration = Duration::from_secs(300);

/// Sends the message, unless a request with the same key has sent it.
pub(super) async fn send_once(call: &CommandContext, host: &str, draft: &Draft, key: Option<&str>) -> Result<Attempt> {
    let now = call.now();
    // The id holds the time in 12 hexadecimal digits, which `time_of` reads, and then 20 random ones.
    let id = format!("{}{:012x}{:.20}", submission::ID_PREFIX, now.0, call.random_id()?);
    let mut message = draft.to_message(&id, call)?;
    let mut attempt = Attempt { message_id: id, first_started_at: now, is_repeat: false, may_have_delivered: false };
    let Some(key) = key else {
        attempt.run(call, message).await?;
        return Ok(attempt);
    };

    let holder = take_key(call, host, key, draft, &attempt).await?;
    let is_held_by_earlier_attempt = holder.message_id != attempt.message_id;
    if is_held_by_earlier_attempt {
        let message_id = holder.message_id.clone();
        let first_started_at = Timestamp(holder.created_at);
        attempt = Attempt { message_id, first_started_at, is_repeat: true, may_have_delivered: false };
        if holder.is_complete {
            return Ok(attempt);
        }
        message = draft.to_message(&attempt.message_id, call)?;
    }
    let outcome = attempt.run(call, message).await;
    // An attempt that may have delivered the message is never ended. The key then stays taken, so that a repeat uses
    // the same message id.
    let is_outcome_known = outcome.is_ok() || !attempt.may_have_delivered;
    if is_outcome_known {
        call.database().end_keyed_attempt(&holder, outcome.is_ok()).await?;
    }
    outcome.map(|()| attempt)
}

/// The time in a message id of [`send_once`]. Release 0.1.2 has random digits there.
pub(super) fn time_of(id: &str) -> Option<u64> {
    u64::from_str_radix(id.strip_prefix(submission::ID_PREFIX)?.get(..12)?, 16).ok()
}

/// Returns the request that holds the key: this one, or an earlier one with the same content.
async fn take_key(
    call: &CommandContext,
    host: &str,
    key: &str,
    draft: &Draft,
    attempt: &Attempt,
) -> Result<KeyedRequest> {
    if key.trim().is_empty() || key.len() > KEY_BYTES_MAX {
        let count = KEY_BYTES_MAX;
        let error = invalid!("idempotency-key-invalid", "an idempotency key must have 1 to {count} bytes", count);
        return Err(error.at("idempotency_key"));
    }
    let Draft { from, to, nick, body, payload, elements, .. } = draft;
    let mut xml = payload.clone();
    for element in elements {
        xml.push_str(&String::from_utf8_lossy(&element.to_bytes("")));
    }
    let request = KeyedRequest {
        domain: host.to_owned(),
        key_digest: digest([host, key]),
        // The fingerprint includes the key, which is not stored. So a reader of the database cannot use the fingerprint
        // to confirm a guess of the message's text.
        fingerprint: digest([key, from.as_str(), to.as_str(), nick.as_deref().unwrap_or_default(), body, xml.as_str()]),
        message_id: attempt.message_id.clone(),
        created_at: attempt.first_started_at.0,
        is_complete: false,
    };
    let holder = call.database().begin_keyed_attempt(&request, expiry_cutoff(call)).await?;
    holder.ok_or_else(|| {
        failure!(Conflict, "idempotency-key-reused", "this idempotency key was used for a different message")
            .at("idempotency_key")
    })
}

fn digest<const N: usize>(parts: [&str; N]) -> String {
    format!("{:032x}", digest128(&parts.map(str::as_bytes)))
}

/// Keys that were taken before this time, in milliseconds since 1970, have expired.
fn expiry_cutoff(call: &CommandContext) -> u64 {
    call.now().0.saturating_sub(KEY_LIFETIME_MS)
}

pub(super) async fn hosts_with_keys(call: CommandContext) -> Result<BTreeSet<String>> {
    Ok(call.database().domains_with_idempotency_keys().await?)
}

/// The job that deletes a host's expired and surplus keys.
pub(super) async fn prune(call: CommandContext, host: BareJid) -> Result<()> {
    Ok(call.database().prune_idempotency_keys(host.as_str(), expiry_cutoff(&call), KEYS_PER_DOMAIN_MAX).await?)
}
