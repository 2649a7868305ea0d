//! What this device knows of one account: its sessions with that account's devices, and their trust. It does no I/O.

use serde::{Deserialize, Serialize};

use super::OmemoError;
use super::session::{Opened, Session};
use super::trust::{DeviceTrust, Fingerprint, TrustPolicy};
use super::version::Version;
use super::wire::KeyMessage;

/// When two devices start sessions with each other at once, both sessions carry messages until one prevails.
const SESSIONS_PER_DEVICE_MAX: usize = 4;
const SESSIONS_MAX: usize = 128;
/// Beyond this, the oldest fingerprint is forgotten about which the application has not decided.
const FINGERPRINTS_MAX: usize = 256;

#[derive(Clone, Serialize, Deserialize)]
struct DeviceSession {
    device_id: u32,
    session: Session,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Peer {
    /// The most recently used first.
    sessions: Vec<DeviceSession>,
    pub(super) fingerprints: Vec<(Fingerprint, DeviceTrust)>,
}

pub(super) fn fingerprint_of(session: &Session) -> Result<Fingerprint, OmemoError> {
    session.version.agreement_key(&session.peer_identity()).map(Fingerprint)
}

impl Peer {
    /// The sessions with a device, the current one first.
    pub(super) fn sessions_with(&self, device_id: u32) -> impl Iterator<Item = &Session> {
        self.sessions.iter().filter(move |it| it.device_id == device_id).map(|it| &it.session)
    }

    pub(super) fn current_session(&self, device_id: u32, version: Version) -> Option<&Session> {
        self.sessions_with(device_id).find(|session| session.version == version)
    }

    /// Makes a session the device's current one, in place of its earlier state.
    pub(super) fn put_session(&mut self, device_id: u32, session: Session) {
        let mut kept_for_device = 1;
        self.sessions.retain(|other| {
            if other.device_id != device_id {
                return true;
            }
            if other.session.exchange.ephemeral_key == session.exchange.ephemeral_key {
                return false;
            }
            kept_for_device += 1;
            kept_for_device <= SESSIONS_PER_DEVICE_MAX
        });
        self.sessions.insert(0, DeviceSession { device_id, session });
        self.sessions.truncate(SESSIONS_MAX);
    }

    pub(super) fn remove_sessions(&mut self) {
        self.sessions.clear();
    }

    /// Decrypts a message in one of the device's sessions. [`OmemoError::NoSession`] if there is none that it could be
    /// for.
    pub(super) fn decrypt(
        &self,
        device_id: u32,
        version: Version,
        message: &KeyMessage,
    ) -> Result<(Session, Opened), OmemoError> {
        let mut failure = OmemoError::NoSession;
        for session in self.sessions_with(device_id).filter(|session| session.version == version) {
            if message.exchange.as_ref().is_some_and(|it| it.ephemeral_key != session.exchange.ephemeral_key) {
                continue;
            }
            match session.decrypt(&message.authenticated) {
                Err(OmemoError::Undecryptable) => failure = OmemoError::Undecryptable,
                outcome => return outcome,
            }
        }
        Err(failure)
    }

    /// Whether a fingerprint is trusted. A new one is recorded with the trust that the policy gives it.
    pub(super) fn admit(&mut self, fingerprint: Fingerprint, policy: TrustPolicy) -> bool {
        if let Some((_, trust)) = self.fingerprints.iter().find(|(known, _)| *known == fingerprint) {
            return policy.accepts(*trust);
        }
        let has_verified = self.fingerprints.iter().any(|(_, trust)| *trust == DeviceTrust::Verified);
        let is_blind = policy == TrustPolicy::BlindUntilVerified && !has_verified;
        let is_replaceable =
            |(_, trust): &(_, DeviceTrust)| matches!(trust, DeviceTrust::Undecided | DeviceTrust::Blind);
        if self.fingerprints.len() >= FINGERPRINTS_MAX
            && let Some(oldest) = self.fingerprints.iter().position(is_replaceable)
        {
            self.fingerprints.remove(oldest);
        }
        self.fingerprints.push((fingerprint, if is_blind { DeviceTrust::Blind } else { DeviceTrust::Undecided }));
        is_blind
    }

    pub(super) fn is_distrusted(&self, fingerprint: Fingerprint) -> bool {
        self.fingerprints.contains(&(fingerprint, DeviceTrust::Distrusted))
    }

    pub(super) fn set_trust(&mut self, fingerprint: Fingerprint, trust: DeviceTrust) {
        self.fingerprints.retain(|(known, _)| *known != fingerprint);
        self.fingerprints.push((fingerprint, trust));
    }
}
