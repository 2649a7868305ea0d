//! A roster that stays current, with each contact's presence (RFC 6121).
//!
//! ```no_run
//! # async fn example(client: vesta_client::Client) -> Result<(), vesta_client::Error> {
//! use vesta_client::contacts::{ContactEvent, RequestPolicy};
//!
//! let contacts = client.contacts(RequestPolicy::AcceptAndSubscribe).await?;
//! let mut changes = contacts.changes();
//! client.set_available().await?;
//! while let Some(change) = changes.next().await {
//!     if let ContactEvent::Presence(contact) = change {
//!         println!("{} is online: {}", contact.item.jid, contact.is_online());
//!     }
//! }
//! # Ok(()) }
//! ```

mod live_roster;

use std::cmp::Reverse;

use vesta_xmpp::BareJid;
use vesta_xmpp::payload::roster::Item;

pub(crate) use self::live_roster::LiveRoster;
use crate::connection::Command;
use crate::extension::{Subscription, lock};
use crate::stanza::Show;
use crate::{Client, Error, Presence};

/// What the client does when somebody asks to see its presence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RequestPolicy {
    /// Reports [`ContactEvent::Request`]. Answer with [`Client::approve_subscription`] or
    /// [`Client::cancel_subscription`].
    Ask,
    /// Approves the request.
    Accept,
    /// Approves the request, and asks for the requester's presence too.
    AcceptAndSubscribe,
    /// Denies the request.
    Reject,
}

/// A roster item with its presence.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Contact {
    /// The contact's address, name, groups and subscription.
    pub item: Item,
    /// The last presence of each of the contact's online devices.
    pub devices: Vec<Presence>,
}

impl Contact {
    /// Whether any of the contact's devices is online.
    pub fn is_online(&self) -> bool {
        !self.devices.is_empty()
    }

    /// The presence of the device with the highest priority, and among those of the most available one.
    pub fn presence(&self) -> Option<&Presence> {
        let absence = |show| match show {
            Some(Show::Chat) => 0,
            None => 1,
            Some(Show::Away) => 2,
            Some(Show::ExtendedAway) => 3,
            Some(Show::DoNotDisturb) => 4,
        };
        self.devices.iter().max_by_key(|device| (device.priority, Reverse(absence(device.show))))
    }
}

/// A change to the live roster.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum ContactEvent {
    /// A contact was added, or its name, groups or subscription have changed.
    Updated(Contact),
    /// A contact was removed.
    Removed(BareJid),
    /// A contact's presence has changed. When the client loses its session, all contacts are offline for a moment.
    Presence(Contact),
    /// This account asks to see the client's presence, and the policy is [`RequestPolicy::Ask`].
    Request(BareJid),
}

/// A handle to the client's live roster.
#[derive(Clone)]
pub struct Contacts {
    client: Client,
}

impl Client {
    /// Fetches the roster, and keeps it current from now on, also across sessions. Call it before you send presence,
    /// which brings the contacts' presence and the requests that have waited. A further call changes the policy.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub async fn contacts(&self, policy: RequestPolicy) -> Result<Contacts, Error> {
        let account = self.own_jid()?.to_bare();
        lock(&self.registry.contacts).get_or_insert_with(|| LiveRoster::new(account)).policy = policy;
        let (reply, loaded) = tokio::sync::oneshot::channel();
        self.send_command(Command::LoadContacts(reply)).await?;
        let outcome = tokio::time::timeout(self.timeouts().request, loaded).await;
        outcome.map_err(|_| Error::TimedOut("fetching the roster"))?.map_err(|_| Error::Closed)??;
        Ok(Contacts { client: self.clone() })
    }
}

impl Contacts {
    fn with_roster<T>(&self, read: impl FnOnce(&mut LiveRoster) -> T) -> T {
        read(lock(&self.client.registry.contacts).as_mut().expect("a handle exists only with its roster"))
    }

    /// All contacts, in the order of their addresses.
    pub fn all(&self) -> Vec<Contact> {
        self.with_roster(|roster| roster.contacts.values().cloned().collect())
    }

    /// The contact with this address.
    pub fn get(&self, address: &BareJid) -> Option<Contact> {
        self.with_roster(|roster| roster.contacts.get(address).cloned())
    }

    /// Subscribes to later changes.
    pub fn changes(&self) -> Subscription<ContactEvent> {
        let (sender, subscription) = Subscription::channel(&self.client);
        self.with_roster(|roster| roster.add_subscriber(sender));
        subscription
    }
}
