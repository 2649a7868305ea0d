//! Builds rosters for load tests. Users form contact groups, in which every user has a mutual subscription with every
//! other.
//!
//! Missing subscriptions are created with the stanzas of RFC 6121 §3, so an interrupted run can be restarted. A group
//! never spans two processes.

use std::collections::HashSet;
use std::ops::Range;
use std::time::Duration;

use clap::Args;
use tokio::time::timeout;
use vesta_client::Stream;
use vesta_xmpp::payload::roster::{Roster, Subscription};
use vesta_xmpp::sasl::Mechanism;
use vesta_xmpp::scan::Item;
use vesta_xmpp::{BareJid, Envelope, FullJid, IqType, PresenceType, StanzaType};

use crate::account::Account;
use crate::error::Error;
use crate::for_each::for_each_concurrently;
use crate::login::log_in;
use crate::progress::Progress;
use crate::target::Target;
use crate::workers::WorkShare;

/// The timeout for each read from the server while rosters are built.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
/// Asks for the roster (RFC 6121 §2.2).
pub const ROSTER_GET: &str = "<iq type='get' id='roster'><query xmlns='jabber:iq:roster'/></iq>";

/// Arguments for the number of users and their roster size.
#[derive(Clone, Debug, Args)]
pub struct ContactArguments {
    /// Number of users, rounded down to whole contact groups. Default: one per account.
    #[arg(long)]
    users: Option<usize>,
    /// Contacts per user. Accounts whose rosters were built with a different number cannot be reused.
    #[arg(long, default_value_t = 10)]
    pub contacts: usize,
    /// Concurrent logins.
    #[arg(long, default_value_t = 32)]
    pub at_once: usize,
}

/// Users divided into groups of mutual contacts.
#[derive(Debug)]
pub struct ContactGroups {
    target: Target,
    accounts: Vec<Account>,
    mechanism: Mechanism,
    /// The number of users in a group: one user and their contacts.
    group_size: usize,
    concurrency: usize,
}

/// A logged-in user.
pub struct User {
    /// The account's index, from 0.
    pub index: usize,
    /// The session's full JID.
    pub jid: FullJid,
    /// The session's XMPP stream.
    pub stream: Stream,
}

impl ContactGroups {
    /// Divides the requested number of accounts into contact groups.
    ///
    /// # Errors
    /// There are too few accounts for one group.
    pub fn new(
        target: Target,
        mut accounts: Vec<Account>,
        mechanism: Mechanism,
        arguments: &ContactArguments,
    ) -> Result<Self, Error> {
        let ContactArguments { users, contacts, at_once } = *arguments;
        accounts.truncate(users.unwrap_or(accounts.len()));
        if contacts == 0 || accounts.len() <= contacts {
            return Err(Error::Usage(format!("{contacts} contacts each need at least {} accounts", contacts + 1)));
        }
        Ok(Self { target, accounts, mechanism, group_size: contacts + 1, concurrency: at_once })
    }

    /// How many contacts each user has.
    pub fn contacts_per_user(&self) -> usize {
        self.group_size - 1
    }

    /// The users in the groups assigned to one process.
    pub fn users_in_share(&self, share: WorkShare) -> Range<usize> {
        let groups = share.item_range(self.accounts.len() / self.group_size);
        groups.start * self.group_size..groups.end * self.group_size
    }

    /// All users in this user's contact group.
    pub fn group_of(&self, user: usize) -> Range<usize> {
        let first = user - self.position_in_group(user);
        first..first + self.group_size
    }

    /// The user's position in the group, from 0.
    pub fn position_in_group(&self, user: usize) -> usize {
        user % self.group_size
    }

    /// The address of a user's account.
    ///
    /// # Errors
    /// The account's name does not form a valid JID.
    pub fn jid(&self, user: usize) -> Result<BareJid, Error> {
        let jid = format!("{}@{}", self.accounts[user].name, self.target.domain());
        BareJid::parse(&jid).map_err(|error| Error::Usage(format!("{jid}: {error}")))
    }

    /// Logs a user in.
    ///
    /// # Errors
    /// As [`log_in`].
    pub async fn log_in(&self, index: usize, resource: &str) -> Result<User, Error> {
        let (stream, jid) = log_in(&self.target, &self.accounts[index], self.mechanism, resource).await?;
        Ok(User { index, jid, stream })
    }

    /// Logs the users in, makes them available, and creates any missing subscriptions.
    ///
    /// # Errors
    /// A login fails, or the server does not follow RFC 6121 §3.
    pub async fn prepare_users(
        &self,
        users: Range<usize>,
        resource: &str,
        progress: &Progress,
    ) -> Result<Vec<User>, Error> {
        progress.begin_stage("logging in", users.len() as u64);
        let logged_in =
            for_each_concurrently(users, self.concurrency, progress, |user| self.log_in(user, resource)).await?;
        progress.begin_stage("making rosters", logged_in.len() as u64);
        // Run all users concurrently, because they wait for each other.
        let concurrency = logged_in.len();
        let subscribe = |mut user: User| async move {
            self.subscribe_to_contacts(&mut user).await?;
            Ok(user)
        };
        for_each_concurrently(logged_in, concurrency, progress, subscribe).await
    }

    /// Sends initial presence and the missing subscription requests, and waits until all subscriptions are mutual.
    async fn subscribe_to_contacts(&self, user: &mut User) -> Result<(), Error> {
        let others = self.group_of(user.index).filter(|other| *other != user.index);
        let contacts = others.map(|other| self.jid(other)).collect::<Result<HashSet<_>, _>>()?;
        let roster = fetch_roster(&mut user.stream).await?;
        if roster.items.iter().any(|item| !contacts.contains(&item.jid.to_bare())) {
            return Err(Error::Usage(format!("{} has other contacts: use other accounts", user.jid.bare_str())));
        }
        let has_subscription = |contact: &BareJid, state: Subscription| {
            roster.items.iter().any(|item| item.jid.to_bare() == *contact && item.subscription == state)
        };
        let mut missing = contacts;
        missing.retain(|contact| !has_subscription(contact, Subscription::Both));
        let mut out = b"<presence/>".to_vec();
        for contact in missing.iter().filter(|contact| !has_subscription(contact, Subscription::To)) {
            presence_stanza(PresenceType::Subscribe, contact.clone()).write(&mut out, None);
        }
        user.stream.send_raw(&out).await?;
        await_subscriptions(&mut user.stream, &user.jid, missing).await
    }
}

/// Sends initial presence and waits for the server to echo it.
///
/// # Errors
/// The connection broke, or the echo does not arrive.
pub async fn send_initial_presence(stream: &mut Stream, jid: &FullJid) -> Result<(), Error> {
    stream.send_raw(b"<presence/>").await?;
    await_subscriptions(stream, jid, HashSet::new()).await
}

/// Processes stanzas until all of `missing` have mutual subscriptions and the server has echoed the session's own
/// presence (RFC 6121 §4.2.2).
async fn await_subscriptions(stream: &mut Stream, jid: &FullJid, mut missing: HashSet<BareJid>) -> Result<(), Error> {
    let mut is_available = false;
    while !is_available || !missing.is_empty() {
        let awaited = if is_available { "a mutual subscription" } else { "the echo of the initial presence" };
        let stanza = next_stanza(stream, awaited).await?;
        match (stanza.kind, &stanza.from) {
            (StanzaType::Presence(PresenceType::Available), Some(from)) => {
                is_available |= from.as_str() == jid.as_str();
            }
            (StanzaType::Presence(PresenceType::Subscribe), Some(from)) => {
                stream.send(&presence_stanza(PresenceType::Subscribed, from.to_bare())).await?;
            }
            // A roster push, which reports a changed subscription.
            (StanzaType::Iq(IqType::Set), _) => {
                for item in parse_roster(&stanza).items.iter().filter(|item| item.subscription == Subscription::Both) {
                    missing.remove(&item.jid.to_bare());
                }
                stream.send(&stanza.result(None)).await?;
            }
            _ => {}
        }
    }
    Ok(())
}

async fn fetch_roster(stream: &mut Stream) -> Result<Roster, Error> {
    stream.send_raw(ROSTER_GET.as_bytes()).await?;
    loop {
        let stanza = next_stanza(stream, "the roster").await?;
        if stanza.id.as_deref() == Some("roster") && stanza.kind == StanzaType::Iq(IqType::Result) {
            return Ok(parse_roster(&stanza));
        }
    }
}

/// Returns the next stanza, skipping all other items. An error stanza is a failure, because what is `awaited` would
/// never follow.
async fn next_stanza(stream: &mut Stream, awaited: &'static str) -> Result<Envelope, Error> {
    loop {
        let item = timeout(READ_TIMEOUT, stream.next()).await.map_err(|_| Error::TimedOut(awaited))??;
        match item {
            Item::Stanza(ref stanza) if stanza.kind.is_error() => return Err(Error::unexpected(awaited, &item)),
            Item::Stanza(stanza) => return Ok(stanza),
            Item::Close => return Err(vesta_client::Error::Closed.into()),
            _ => {}
        }
    }
}

/// Parses the roster in an IQ. Returns an empty roster if there is none.
fn parse_roster(stanza: &Envelope) -> Roster {
    let payload = stanza.payload_element().ok().flatten();
    payload.and_then(|payload| Roster::parse(&payload).ok()).unwrap_or_default()
}

fn presence_stanza(kind: PresenceType, to: BareJid) -> Envelope {
    Envelope::new(StanzaType::Presence(kind)).with_to(to)
}
