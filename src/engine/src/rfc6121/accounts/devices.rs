//! Tracks the clients that have logged in with SASL2, and their FAST tokens (XEP-0484, T19). They are stored under the
//! key `devices`.
//!
//! A token is derived from a stored seed and a deployment secret. Each use rotates the token, and the old one becomes
//! invalid as soon as the new one is used. A token that is bound to the TLS exporter cannot be replayed, so it is
//! rotated only once a day, and its other logins need no write.

use std::time::Duration;

use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::sasl::fast::{self, HashedToken, Token};
use vesta_xmpp::sasl::login::{Attempt, Grant, TokenProof, UserAgent, Verdict};
use vesta_xmpp::sasl::{ChannelBindingType, SaslCondition, encode_base64};
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{Element, Secret, StreamError};

use super::revocation;
use crate::api::hooks::Context;
use crate::data::access::{CredentialGeneration, INTERNAL_PROVIDER};
use crate::data::secrets;
use crate::data::session::{Session, Slot};
use crate::data::store::{Change, StoreError};
use crate::data::time::Timestamp;

const DEVICES_KEY: &str = "devices";
/// The maximum number of devices per account. Beyond it, the least recently seen device is dropped.
const DEVICES_MAX: usize = 32;
/// A login that changes nothing else is stored only after this long.
const LAST_SEEN_PRECISION_MS: u64 = 24 * 3600 * 1000;
const TOKEN_ROTATION_INTERVAL_MS: u64 = 24 * 3600 * 1000;

/// The login details of a session's current stream. Unknown values are empty strings.
#[derive(Clone, Copy, Debug, Default)]
pub struct SessionLogin<'a> {
    /// The SASL mechanism.
    pub mechanism: &'a str,
    /// The TLS version.
    pub tls: &'a str,
    /// The TLS key exchange.
    pub key_exchange: &'a str,
    /// The [`Device::id`].
    pub device: &'a str,
}

impl<'a> SessionLogin<'a> {
    /// Reads [`Slot::LOGIN`].
    pub fn from_session(session: &'a Session) -> Self {
        Self::parse(session.slots.get(Slot::LOGIN).map_or(&[], |value| value))
    }

    /// Parses a value of [`Slot::LOGIN`].
    pub fn parse(value: &'a [u8]) -> Self {
        let mut fields = std::str::from_utf8(value).unwrap_or_default().split(' ');
        let mut next_field = || fields.next().unwrap_or_default();
        Self { mechanism: next_field(), tls: next_field(), key_exchange: next_field(), device: next_field() }
    }
}

/// An installation of a client.
#[derive(Clone, Debug, Default)]
pub struct Device {
    /// The device's public id.
    pub id: String,
    /// The client's name.
    pub software: String,
    /// The device's name.
    pub name: String,
    /// The identity provider of the device's last login without a token.
    pub provider: String,
    /// The time of the device's first login.
    pub first_seen: Timestamp,
    /// The time of the device's last login. It can be up to a day out of date.
    pub last_seen: Timestamp,
    /// The token that the device used last, and the newer one that it was sent.
    tokens: Vec<StoredToken>,
}

#[derive(Clone, Debug)]
struct StoredToken {
    seed: String,
    mechanism: HashedToken,
    issued_at_ms: u64,
    expires_at_ms: u64,
    /// The highest replay counter that the token was used with, or 0.
    highest_replay_counter: u64,
    /// The credential generation of the login that issued the first token. Rotated tokens keep it.
    generation: Option<CredentialGeneration>,
}

impl StoredToken {
    /// Returns `None` if the token's mechanism is missing or unknown.
    fn parse(element: &Element) -> Option<Self> {
        Some(Self {
            seed: text_attribute(element, "seed"),
            mechanism: HashedToken::from_name(element.attribute("mechanism")?)?,
            issued_at_ms: number_attribute(element, "issued"),
            expires_at_ms: number_attribute(element, "expires"),
            highest_replay_counter: number_attribute(element, "count"),
            generation: CredentialGeneration::parse(element.attribute("generation")),
        })
    }

    /// Whether `proof` repeats an earlier login. Once a token has been used with a replay counter, each later use needs
    /// a higher one.
    fn is_replayed_by(&self, proof: &TokenProof) -> bool {
        self.highest_replay_counter > 0 && proof.count.is_none_or(|count| count <= self.highest_replay_counter)
    }

    /// Whether a login may keep this token. It must be bound to the TLS exporter, and be younger than both the rotation
    /// interval and half of its lifetime.
    fn can_skip_rotation(&self, now: Timestamp) -> bool {
        if self.mechanism.0 != Some(ChannelBindingType::TlsExporter) {
            return false;
        }
        let half_lifetime_ms = (self.expires_at_ms - self.issued_at_ms) / 2;
        now.0 < self.issued_at_ms + TOKEN_ROTATION_INTERVAL_MS.min(half_lifetime_ms)
    }
}

impl Device {
    /// Whether the device has an unexpired FAST token.
    pub fn has_token(&self, now: Timestamp) -> bool {
        self.tokens.iter().any(|token| token.expires_at_ms > now.0)
    }

    /// Whether the stored device already describes such a login.
    fn is_up_to_date(&self, agent: &UserAgent, provider: &str, now: Timestamp) -> bool {
        let is_recent = now.0.abs_diff(self.last_seen.0) < LAST_SEEN_PRECISION_MS;
        is_recent && self.software == agent.software && self.name == agent.device && self.provider == provider
    }

    fn parse(element: &Element) -> Self {
        Self {
            id: text_attribute(element, "id"),
            software: text_attribute(element, "software"),
            name: text_attribute(element, "name"),
            provider: text_attribute(element, "provider"),
            first_seen: Timestamp(number_attribute(element, "first")),
            last_seen: Timestamp(number_attribute(element, "last")),
            tokens: element.children().filter_map(StoredToken::parse).collect(),
        }
    }

    /// The device as an XML element, without its tokens.
    pub(crate) fn to_summary_element(&self, namespace: &str) -> Element {
        Element::new(namespace, "device")
            .with("id", &self.id)
            .with("software", &self.software)
            .with("name", &self.name)
            .with("provider", &self.provider)
            .with("first", self.first_seen.0.to_string())
            .with("last", self.last_seen.0.to_string())
    }

    fn to_element(&self) -> Element {
        let token = |it: &StoredToken| {
            let token = Element::new("", "token").with("seed", &it.seed).with("mechanism", it.mechanism.name());
            token
                .with("issued", it.issued_at_ms.to_string())
                .with("expires", it.expires_at_ms.to_string())
                .with("count", it.highest_replay_counter.to_string())
                .with_optional("generation", it.generation.map(|it| it.0.to_string()))
        };
        self.to_summary_element("").with_children(self.tokens.iter().map(token))
    }
}

/// The attribute's value, or an empty string if it is missing.
fn text_attribute(element: &Element, name: &str) -> String {
    element.attribute(name).unwrap_or_default().to_owned()
}

/// The attribute's value, or 0 if it is missing or not a number.
fn number_attribute(element: &Element, name: &str) -> u64 {
    element.attribute(name).unwrap_or_default().parse().unwrap_or(0)
}

/// The account's cached list of devices.
struct Devices(Vec<Device>);

impl Context<'_> {
    /// The account's devices.
    pub async fn devices(&mut self) -> Result<Vec<Device>, StoreError> {
        if let Some(Devices(devices)) = self.account.cached() {
            return Ok(devices.clone());
        }
        let stored = self.read_value(DEVICES_KEY).await?.map(|value| Element::parse(&value)).transpose();
        let stored = stored.map_err(|error| StoreError::Broken(format!("the list of devices is corrupt: {error}")))?;
        let devices: Vec<_> = stored.iter().flat_map(Element::children).map(Device::parse).collect();
        self.account.cache(Devices(devices.clone()));
        Ok(devices)
    }

    /// Removes a device with its tokens and push registrations, and ends its sessions. Returns `false` if the device
    /// does not exist.
    pub async fn revoke_device(&mut self, id: &str) -> Result<bool, StoreError> {
        let mut devices = self.devices().await?;
        let removed_count = devices.extract_if(.., |device| device.id == id).count();
        if removed_count == 0 {
            return Ok(false);
        }
        // Notify the modules before saving, because a retry after the save would not find the device.
        let notified = revocation::notify_modules(self, Some(id.into())).await;
        notified.map_err(|error| StoreError::Unavailable(error.to_string()))?;
        save_devices(self, devices).await?;
        for session in self.sessions().iter().filter(|session| SessionLogin::from_session(session).device == id) {
            let error =
                StreamError::new(StreamCondition::NotAuthorized).with_text("This device's access has been revoked.");
            // The session that has asked for the revocation is closed only after it has got its response.
            if self.session.is_some_and(|own| own.key == session.key) {
                self.close_error = Some(error)
            } else {
                self.ports.close(&self.account.jid, session.key, error).await
            }
        }
        Ok(true)
    }
}

async fn save_devices(context: &mut Context<'_>, devices: Vec<Device>) -> Result<(), StoreError> {
    let value = Element::new("", DEVICES_KEY).with_children(devices.iter().map(Device::to_element)).to_bytes("");
    // The cache stays empty if the write fails, because a failed write may still have committed.
    context.account.forget_cached::<Devices>();
    context.write(vec![Change::DataPut { key: DEVICES_KEY.into(), value }]).await?;
    context.account.cache(Devices(devices));
    Ok(())
}

/// Revokes the tokens of all devices. The devices stay in the list.
pub(crate) async fn revoke_all_tokens(context: &mut Context<'_>) -> Result<(), StoreError> {
    let mut devices = context.devices().await?;
    if devices.iter().all(|device| device.tokens.is_empty()) {
        return Ok(());
    }
    for device in &mut devices {
        device.tokens.clear();
    }
    save_devices(context, devices).await
}

async fn fast_token_hmac_key(context: &Context<'_>) -> Result<Secret, StoreError> {
    if let Some(key) = context.login_cache.fast_token_hmac_key.get() {
        return Ok(key.clone());
    }
    let key = context.deployment_secret("fast-tokens").await?;
    Ok(context.login_cache.fast_token_hmac_key.get_or_init(|| key).clone())
}

fn token_secret(key: &Secret, token: &StoredToken) -> Secret {
    encode_base64(&secrets::hmac(key, token.seed.as_bytes())).as_str().into()
}

/// Adds a token to a device.
fn issue_token(
    context: &Context<'_>,
    key: &Secret,
    device: &mut Device,
    mechanism: HashedToken,
    expires_at_ms: u64,
    generation: CredentialGeneration,
) -> Token {
    let token = device.tokens.push_mut(StoredToken {
        seed: context.random_id(),
        mechanism,
        issued_at_ms: context.now().0,
        expires_at_ms,
        highest_replay_counter: 0,
        generation: Some(generation),
    });
    Token { secret: token_secret(key, token), expiry: DateTime::from_unix_ms(expires_at_ms) }
}

/// The time at which a token that is issued now expires, in milliseconds since 1970.
fn expiry_time(context: &Context<'_>, lifetime: Duration) -> u64 {
    context.now().0.saturating_add(lifetime.as_millis().try_into().unwrap_or(u64::MAX))
}

/// Records a login without a token, and issues one if the client has asked for it.
pub(super) async fn record_login(
    context: &mut Context<'_>,
    agent: &UserAgent,
    provider: &str,
    request: Option<HashedToken>,
    generation: CredentialGeneration,
) -> Result<Option<Token>, StoreError> {
    let mut devices = context.devices().await?;
    let id = agent.public_id(&context.account.jid);
    let now = context.now();
    let policy = context.login_policy();
    let known = devices.extract_if(.., |device| device.id == id).next();
    if request.is_none() && known.as_ref().is_some_and(|device| device.is_up_to_date(agent, provider, now)) {
        return Ok(None);
    }
    let (first_seen, tokens) = match known {
        Some(known) => (known.first_seen, known.tokens),
        None => (now, Vec::new()),
    };
    let software = agent.software.clone();
    let name = agent.device.clone();
    let mut device = Device { id, software, name, provider: provider.into(), first_seen, last_seen: now, tokens };
    let lifetime = if provider == INTERNAL_PROVIDER {
        policy.token_lifetime
    } else {
        policy.token_lifetime.min(policy.external_token_lifetime)
    };
    let mut token = None;
    if let Some(mechanism) = request
        && !lifetime.is_zero()
    {
        device.tokens.clear();
        token = Some(issue_token(
            context,
            &fast_token_hmac_key(context).await?,
            &mut device,
            mechanism,
            expiry_time(context, lifetime),
            generation,
        ));
    }
    // Make room for this device by dropping the least recently seen ones.
    devices.sort_by_key(|device| std::cmp::Reverse(device.last_seen));
    devices.truncate(DEVICES_MAX - 1);
    devices.push(device);
    save_devices(context, devices).await?;
    Ok(token)
}

/// Verifies a login with a FAST token, and rotates the token when that is due.
pub(super) async fn log_in_with_token(
    context: &mut Context<'_>,
    attempt: &Attempt,
    proof: &TokenProof,
) -> Result<Verdict, StoreError> {
    let refused = Ok(Verdict::Denied(SaslCondition::NotAuthorized));
    let mut devices = context.devices().await?;
    let key = fast_token_hmac_key(context).await?;
    let now = context.now();
    let policy = context.login_policy();
    let id = attempt.agent.as_ref().map(|agent| agent.public_id(&attempt.account));
    let Some(device) =
        devices.iter_mut().find(|device| Some(&device.id) == id.as_ref() && policy.has(&device.provider))
    else {
        return refused;
    };
    let matches_proof = |token: &StoredToken| {
        token.mechanism == proof.mechanism
            && fast::client_proof(&token_secret(&key, token), &proof.binding).matches(proof.proof.expose())
    };
    let Some(index) = device.tokens.iter().position(matches_proof) else { return refused };
    let mut used_token = device.tokens[index].clone();
    let Some(access) = context.access().await? else { return refused };
    // An earlier release did not revoke the tokens from logins with the stored password when an external provider took
    // the account over.
    let is_from_before_takeover = device.provider == INTERNAL_PROVIDER && access.is_external();
    if access.check_credential(used_token.generation).is_err() || is_from_before_takeover {
        return refused;
    }
    if used_token.expires_at_ms <= now.0 || policy.token_lifetime.is_zero() {
        return Ok(Verdict::Denied(SaslCondition::CredentialsExpired));
    }
    if used_token.is_replayed_by(proof) {
        context.count_event("login", "token_replayed", 1);
        return refused;
    }
    used_token.highest_replay_counter = proof.count.unwrap_or(0);
    let mut grant = Grant::new(
        attempt.account.clone(),
        fast::server_proof(&token_secret(&key, &used_token), &proof.binding).expose().to_vec(),
    );
    // With `proof.invalidate`, the client asks to end the token after this login, so it gets a new one only on request.
    let is_rotation_due = !used_token.can_skip_rotation(now) && !proof.invalidate;
    // The mechanism of the new token, if the device gets one.
    let rotation = match attempt.token_request {
        None if is_rotation_due => Some(used_token.mechanism),
        requested => requested,
    };
    // The device keeps at most the token that it has just used. A write is needed only if its tokens change.
    let drops_other_token = device.tokens.len() > 1;
    let must_save = rotation.is_some() || proof.invalidate || drops_other_token;
    // An external provider must confirm the user from time to time, so rotation does not extend its tokens.
    let expires = if device.provider == INTERNAL_PROVIDER {
        expiry_time(context, policy.token_lifetime)
    } else {
        used_token.expires_at_ms
    };
    device.tokens = if proof.invalidate { Vec::new() } else { vec![used_token] };
    device.last_seen = now;
    if let Some(mechanism) = rotation {
        grant.token = Some(issue_token(context, &key, device, mechanism, expires, access.generation));
    }
    if must_save {
        save_devices(context, devices).await?
    } else {
        context.account.cache(Devices(devices))
    }
    context.cache_accepted_login(access.generation);
    Ok(Verdict::Granted(grant))
}
