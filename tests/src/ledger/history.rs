//! The events that all clients have recorded, which are the checker's input.

use std::collections::BTreeMap;

use super::test_message::TestMessage;

/// All accounts, by number.
#[derive(Clone, Debug, Default)]
pub struct History(pub BTreeMap<u32, AccountHistory>);

impl History {
    /// Builds the history for checking which messages one occupant received in `room`. The room is modelled as the
    /// recipient account.
    ///
    /// `sender_events` holds the events of all occupants. Only `Sent`, `Acked` and `Bounced` events for messages to
    /// `room` are used. `occupant_events` holds the events that the checked occupant recorded in the room.
    pub fn for_room(
        room: u32,
        sender_events: impl IntoIterator<Item = Event>,
        occupant_events: Vec<Event>,
        archive: &[ArchivedMessage],
    ) -> Self {
        let mut accounts = BTreeMap::<u32, AccountHistory>::new();
        for event in sender_events {
            let sender = match event {
                Event::Sent(test_message) | Event::Acked(test_message) | Event::Bounced(test_message)
                    if test_message.to == room =>
                {
                    test_message.from
                }
                _ => continue,
            };
            accounts.entry(sender).or_default().events.push(event);
        }
        for (sender, account) in &mut accounts {
            let is_own = |row: &&ArchivedMessage| {
                row.test_message.as_ref().is_ok_and(|test_message| test_message.from == *sender)
            };
            account.archive = archive.iter().filter(is_own).cloned().collect();
        }
        accounts.insert(
            room,
            AccountHistory { events: occupant_events, archive: archive.to_vec(), archive_ids_newest_first: None },
        );
        Self(accounts)
    }
}

/// The events of one account's client, and the account's archive after the run.
#[derive(Clone, Debug, Default)]
pub struct AccountHistory {
    /// The client's events, in order.
    pub events: Vec<Event>,
    /// The account's archive, oldest message first.
    pub archive: Vec<ArchivedMessage>,
    /// The archive's ids, newest first, read with another page size. `None` if the archive was not read in reverse.
    pub archive_ids_newest_first: Option<Vec<String>>,
}

/// A message in an archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchivedMessage {
    /// The message's archive id.
    pub id: String,
    /// The parsed test message, or the raw text if parsing failed.
    pub test_message: Result<TestMessage, String>,
}

/// An event that a client has recorded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The client was about to send this message. Whether it was sent is unknown.
    Sent(TestMessage),
    /// The server acknowledged this message and is responsible for it.
    Acked(TestMessage),
    /// This message bounced with an error and will not be delivered.
    Bounced(TestMessage),
    /// This message may have been lost with its session, and is sent again in the next one.
    Resent(TestMessage),
    /// The client received this message.
    Received(TestMessage),
    /// The client received a message whose text is not an unaltered test message.
    Altered(String),
    /// The client received another account's unavailable presence.
    Unavailable(u32),
    /// The connection was lost.
    Disconnected,
    /// The server acknowledged more than was sent.
    InvalidAck,
    /// The session was resumed.
    Resumed,
    /// The client bound a new session.
    NewSession,
}

impl Event {
    /// The message that the client received, if that is the event.
    pub fn received(&self) -> Option<TestMessage> {
        if let Event::Received(message) = self { Some(*message) } else { None }
    }
}
