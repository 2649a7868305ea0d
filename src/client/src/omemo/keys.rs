//! This device's own keys, and the bundle in which a device publishes their public parts. It does no I/O.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use super::OmemoError;
use super::crypto::{IdentitySecret, Key};
use super::version::Version;
use super::wire::KeyExchange;
use crate::random;

const PREKEY_COUNT: usize = 100;
const DAY_SECONDS: u64 = 86_400;
/// A signed prekey is published for this long, and then kept for as long again.
const SIGNED_PREKEY_SECONDS: u64 = 30 * DAY_SECONDS;
/// Two senders may pick the same prekey while this device is offline. So a used one is kept for a while.
const USED_PREKEY_SECONDS: u64 = DAY_SECONDS;
const PREKEY_USES_MAX: usize = 200;
/// Ids are positive signed 32-bit numbers.
pub(super) const ID_MAX: u32 = i32::MAX as u32;

pub(super) fn random_id() -> u32 {
    (random::next_u64() % u64::from(ID_MAX)) as u32 + 1
}

/// A device's public keys.
pub(super) struct Bundle {
    pub(super) identity: Key,
    pub(super) signed_prekey: (u32, Key),
    pub(super) signature: Vec<u8>,
    pub(super) prekeys: Vec<(u32, Key)>,
}

#[derive(Clone, Serialize, Deserialize)]
struct Prekey {
    id: u32,
    secret: Key,
}

/// A prekey that has started a session.
#[derive(Clone, Serialize, Deserialize)]
struct PrekeyUse {
    prekey: Prekey,
    /// The initiator's key, which reveals a replay of the same key exchange.
    ephemeral_key: Key,
    used_at: u64,
}

/// Times are in seconds since 1970.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct OwnKeys {
    pub(super) device_id: u32,
    pub(super) identity: IdentitySecret,
    signed_prekey: Prekey,
    signed_at: u64,
    previous_signed_prekey: Option<Prekey>,
    prekeys: Vec<Prekey>,
    uses: VecDeque<PrekeyUse>,
    last_prekey_id: u32,
}

impl OwnKeys {
    pub(super) fn generate(device_id: u32, now: u64) -> Self {
        let mut keys = Self {
            device_id,
            identity: IdentitySecret(Key::random()),
            signed_prekey: Prekey { id: 1, secret: Key::random() },
            signed_at: now,
            previous_signed_prekey: None,
            prekeys: Vec::new(),
            uses: VecDeque::new(),
            last_prekey_id: 1,
        };
        keys.refill_prekeys();
        keys
    }

    fn new_prekey(&mut self) -> Prekey {
        self.last_prekey_id = self.last_prekey_id % ID_MAX + 1;
        Prekey { id: self.last_prekey_id, secret: Key::random() }
    }

    fn refill_prekeys(&mut self) {
        while self.prekeys.len() < PREKEY_COUNT {
            let prekey = self.new_prekey();
            self.prekeys.push(prekey);
        }
    }

    /// Replaces and deletes the keys that are due. Returns whether any was.
    pub(super) fn rotate(&mut self, now: u64) -> bool {
        let use_count = self.uses.len();
        self.uses.retain(|it| now < it.used_at + USED_PREKEY_SECONDS);
        let is_due = now >= self.signed_at + SIGNED_PREKEY_SECONDS;
        if is_due {
            let next = self.new_prekey();
            self.previous_signed_prekey = Some(std::mem::replace(&mut self.signed_prekey, next));
            self.signed_at = now;
        }
        is_due || self.uses.len() < use_count
    }

    pub(super) fn bundle(&self, version: Version) -> Bundle {
        let public = |prekey: &Prekey| (prekey.id, prekey.secret.public());
        let signed_prekey = public(&self.signed_prekey);
        Bundle {
            identity: version.public_identity(&self.identity),
            signature: version.sign_prekey(&self.identity, &signed_prekey.1),
            signed_prekey,
            prekeys: self.prekeys.iter().map(public).collect(),
        }
    }

    /// Takes the secrets of the signed prekey and of the prekey that `exchange` names, and replaces the latter in the
    /// bundle. Discard these keys if the exchange's message turns out to be forged.
    pub(super) fn use_prekeys(&mut self, exchange: &KeyExchange, now: u64) -> Result<(Key, Key), OmemoError> {
        if self.uses.iter().any(|it| it.ephemeral_key == exchange.ephemeral_key) {
            return Err(OmemoError::Duplicate);
        }
        let mut signed_prekeys = std::iter::once(&self.signed_prekey).chain(&self.previous_signed_prekey);
        let signed = signed_prekeys.find(|it| it.id == exchange.signed_prekey_id).ok_or(OmemoError::NoSession)?.secret;
        let mut prekeys = self.prekeys.iter().chain(self.uses.iter().map(|it| &it.prekey));
        let prekey = prekeys.find(|it| it.id == exchange.prekey_id).ok_or(OmemoError::NoSession)?.clone();
        let secret = prekey.secret;
        self.prekeys.retain(|it| it.id != prekey.id);
        self.refill_prekeys();
        self.record_use(PrekeyUse { prekey, ephemeral_key: exchange.ephemeral_key, used_at: now });
        Ok((signed, secret))
    }

    /// A prekey's uses are forgotten together, or an early one could be replayed while a later one keeps the secret.
    fn record_use(&mut self, mut new: PrekeyUse) {
        if let Some(first) = self.uses.iter().find(|it| it.prekey.id == new.prekey.id) {
            new.used_at = first.used_at;
        }
        self.uses.push_back(new);
        if self.uses.len() > PREKEY_USES_MAX {
            let oldest_id = self.uses[0].prekey.id;
            self.uses.retain(|it| it.prekey.id != oldest_id);
        }
    }
}
