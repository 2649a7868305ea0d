//! The work beside messages: keeps this device's keys fresh and published, and maintains its sessions.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use tokio::sync::{Notify, mpsc};
use vesta_xmpp::payload::muc::user::User;
use vesta_xmpp::{BareJid, Envelope, PresenceType, StanzaType};

use super::directory::{Directory, list_node};
use super::version::Version;
use super::{Omemo, OmemoError, unix_seconds};
use crate::extension::Subscription;
use crate::pubsub::Notification;

const CHECK_INTERVAL: Duration = Duration::from_secs(3_600);
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// Limits the work that a stranger's key exchanges, or a client that keeps removing this device, can cause.
const PUBLICATION_PAUSE: Duration = Duration::from_secs(1);
const CONCURRENT_ANSWERS_MAX: usize = 8;

/// An empty message that a device must get.
pub(super) struct Answer {
    pub(super) account: BareJid,
    pub(super) device_id: u32,
    pub(super) version: Version,
    /// `false` starts a new session.
    pub(super) has_session: bool,
}

/// The changes of the device lists of contacts and of this account.
pub(super) struct ListChanges {
    notifications: [Subscription<Notification>; 2],
    /// It yields nothing, and only keeps its observer registered.
    _joins: Subscription<()>,
}

impl ListChanges {
    /// Only contacts announce a new device. So the presence of a room's occupant is a reason to fetch their lists
    /// again.
    pub(super) fn subscribe(client: &crate::Client, directory: Arc<Directory>) -> Self {
        let joins = Subscription::with_observer(client, move |stanza, _subscription| {
            if let Some(account) = joining_account(stanza) {
                directory.forget(&account);
            }
        });
        Self { notifications: Version::ALL.map(|version| client.notifications(list_node(version))), _joins: joins }
    }
}

fn joining_account(stanza: &Envelope) -> Option<BareJid> {
    if stanza.kind != StanzaType::Presence(PresenceType::Available) {
        return None;
    }
    Some(User::from_stanza(&stanza.to_element().ok()?)?.items.pop()?.jid?.to_bare())
}

impl Omemo {
    /// Publishes the current bundles, and lists this device.
    pub(super) async fn publish(&self) -> Result<(), OmemoError> {
        let bundles = self.with_device(|device| {
            device.rotate_keys(unix_seconds())?;
            Ok(Version::ALL.map(|version| (version, device.keys.bundle(version))))
        });
        for (version, bundle) in bundles.await? {
            self.directory.publish_bundle(version, self.device_id, &bundle).await?;
        }
        Ok(self.directory.announce(&self.account, self.device_id).await?)
    }

    /// Runs until it is dropped. `must_publish` is notified when the bundle has changed.
    pub(super) async fn run_upkeep(
        &self,
        changes: ListChanges,
        answers: mpsc::Receiver<Answer>,
        must_publish: &Notify,
    ) -> Infallible {
        let (never, (), ()) = tokio::join!(
            self.keep_published(must_publish),
            self.follow_lists(changes, must_publish),
            self.send_answers(answers)
        );
        never
    }

    async fn keep_published(&self, must_publish: &Notify) -> Infallible {
        let mut pause = CHECK_INTERVAL;
        loop {
            // A notification and the timeout both mean that it is time.
            let _ = tokio::time::timeout(pause, must_publish.notified()).await;
            pause = CHECK_INTERVAL;
            if let Err(error) = self.publish().await {
                tracing::warn!(%error, "cannot publish the OMEMO keys; retrying");
                pause = RETRY_INTERVAL;
            }
            tokio::time::sleep(PUBLICATION_PAUSE).await;
        }
    }

    /// A notification is only a reason to fetch the list again, so a forged one has no effect.
    async fn follow_lists(&self, changes: ListChanges, must_publish: &Notify) {
        let mut notifications = stream::select_all(changes.notifications);
        while let Some(notification) = notifications.next().await {
            let account = notification.service.to_bare();
            self.directory.forget(&account);
            if account == self.account {
                must_publish.notify_one();
            }
        }
    }

    async fn send_answers(&self, mut answers: mpsc::Receiver<Answer>) {
        let answers = stream::poll_fn(|context| answers.poll_recv(context));
        answers.for_each_concurrent(CONCURRENT_ANSWERS_MAX, |answer| self.send_answer(answer)).await;
    }

    async fn send_answer(&self, Answer { account, device_id, version, has_session }: Answer) {
        if let Err(error) = self.send_empty(account.clone(), device_id, version, has_session).await {
            tracing::info!(%account, device_id, %error, "cannot maintain an OMEMO session");
        }
    }
}
