//! End-to-end encryption with OMEMO (XEP-0384), for chats, private rooms and files. It speaks the version that most
//! clients use, `eu.siacs.conversations.axolotl`, and `urn:xmpp:omemo:2`. **This code has had no independent audit.**
//!
//! ```no_run
//! # async fn example(client: vesta_client::Client) -> Result<(), vesta_client::omemo::OmemoError> {
//! use vesta_client::omemo::{Omemo, TrustPolicy};
//!
//! let (omemo, mut messages) = Omemo::start(&client, "keys", TrustPolicy::BlindUntilVerified).await?;
//! client.set_available().await?;
//! while let Some(received) = messages.next().await {
//!     if let Ok(message) = received {
//!         omemo.send(message.automatic_reply("Got it.")).await?;
//!     }
//! }
//! # Ok(()) }
//! ```

// Each module uses only those in its own group and in the groups below.
mod files;
mod inbox;
mod sending;
mod upkeep;

mod device;
mod directory;
mod store;

mod content;
mod elements;
mod payload;
mod peer;
mod session;

mod crypto;
mod error;
mod keys;
mod trust;
mod version;
mod wire;

#[cfg(fuzzing)]
#[doc(hidden)]
pub mod fuzzing;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use vesta_xmpp::BareJid;

use self::device::Device;
use self::directory::Directory;
pub use self::error::OmemoError;
pub use self::inbox::{Inbox, Unreadable};
use self::peer::Peer;
pub use self::sending::Sent;
pub use self::trust::{DeviceTrust, Fingerprint, TrustPolicy};
use self::upkeep::ListChanges;
use self::version::Version;
use crate::extension::lock;
use crate::{Client, Error};

/// A client's OMEMO device. Clones are handles to the same device.
#[derive(Clone)]
pub struct Omemo {
    client: Client,
    account: BareJid,
    device_id: u32,
    fingerprint: Fingerprint,
    device: Arc<Mutex<Device>>,
    directory: Arc<Directory>,
}

#[expect(clippy::disallowed_methods, reason = "keys expire across restarts")]
fn unix_seconds() -> u64 {
    std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default().as_secs()
}

/// Runs work that reads or writes the store.
async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, OmemoError> + Send + 'static,
) -> Result<T, OmemoError> {
    match tokio::task::spawn_blocking(work).await {
        Ok(outcome) => outcome,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        Err(_) => Err(Error::Closed.into()),
    }
}

impl Omemo {
    /// Opens or creates the device whose keys are in the directory `store`, and publishes it. Call this before you send
    /// presence or join a room.
    ///
    /// Never restore the store from a backup or copy it to a second bot, because keys would be used twice.
    ///
    /// # Errors
    /// The store cannot be used, or the server does not let the account publish its keys.
    pub async fn start(
        client: &Client,
        store: impl Into<PathBuf>,
        policy: TrustPolicy,
    ) -> Result<(Self, Inbox), OmemoError> {
        let store = store.into();
        let account = client.own_jid()?.to_bare();
        let messages = client.unseen_messages(|_message| true);
        let directory = Arc::new(Directory::new(client.clone()));
        let changes = ListChanges::subscribe(client, directory.clone());
        let lists = directory.device_lists(&account).await?;
        let owner = account.clone();
        let open = move || Device::open(&store, owner, policy, &[lists.legacy, lists.two].concat(), unix_seconds());
        let device = run_blocking(open).await?;
        let omemo = Self {
            client: client.clone(),
            account,
            device_id: device.keys.device_id,
            fingerprint: Fingerprint(Version::Legacy.public_identity(&device.keys.identity)),
            device: Arc::new(Mutex::new(device)),
            directory,
        };
        omemo.publish().await?;
        Ok((omemo.clone(), Inbox::new(omemo, messages, changes)))
    }

    async fn with_device<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Device) -> Result<T, OmemoError> + Send + 'static,
    ) -> Result<T, OmemoError> {
        let device = self.device.clone();
        run_blocking(move || work(&mut lock(&device))).await
    }

    async fn read_peer(&self, account: &BareJid) -> Result<Peer, OmemoError> {
        let account = account.clone();
        self.with_device(move |device| device.store.read_peer(&account)).await
    }

    async fn update_peer(
        &self,
        account: &BareJid,
        change: impl FnOnce(&mut Peer) + Send + 'static,
    ) -> Result<(), OmemoError> {
        let account = account.clone();
        self.with_device(move |device| {
            let mut peer = device.store.read_peer(&account)?;
            change(&mut peer);
            device.store.write_peer(&account, &peer)
        })
        .await
    }

    /// This device's id.
    pub fn device_id(&self) -> u32 {
        self.device_id
    }

    /// This device's fingerprint, for users to compare with the one that their clients show.
    pub fn fingerprint(&self) -> Fingerprint {
        self.fingerprint
    }

    /// The fingerprints of an account's devices that this one has heard from or tried to write to, each with its trust.
    ///
    /// # Errors
    /// The store cannot be read.
    pub async fn fingerprints(&self, account: &BareJid) -> Result<Vec<(Fingerprint, DeviceTrust)>, OmemoError> {
        Ok(self.read_peer(account).await?.fingerprints)
    }

    /// Sets the trust in a fingerprint of an account, also before its device is known.
    ///
    /// # Errors
    /// The store cannot be written.
    pub async fn set_trust(
        &self,
        account: &BareJid,
        fingerprint: Fingerprint,
        trust: DeviceTrust,
    ) -> Result<(), OmemoError> {
        self.update_peer(account, move |peer| peer.set_trust(fingerprint, trust)).await
    }

    /// Discards the sessions with an account's devices, and keeps their trust. The next message starts new sessions.
    /// This repairs a session whose messages stay [undecryptable](OmemoError::Undecryptable).
    ///
    /// # Errors
    /// The store cannot be written.
    pub async fn reset_sessions(&self, account: &BareJid) -> Result<(), OmemoError> {
        self.update_peer(account, Peer::remove_sessions).await
    }
}
