//! The events that all clients have recorded, which are the checker's input.

use std::collections::BTreeMap;

use super::line::Line;

/// All accounts, by number.
#[derive(Clone, Debug, Default)]
pub struct History(pub BTreeMap<u32, Account>);

impl History {
    /// The history of a room from one occupant's view. The ledger treats the room as an account that all occupants write to. `said` has
    /// the occupants' events, of which only those about their own lines are used. `seen` has this occupant's events in the room.
    pub fn of_room(room: u32, said: impl IntoIterator<Item = Event>, seen: Vec<Event>, archive: &[Row]) -> Self {
        let mut accounts = BTreeMap::<u32, Account>::new();
        for event in said {
            let speaker = match event {
                Event::Sent(line) | Event::Counted(line) | Event::Refused(line) if line.to == room => line.from,
                _ => continue,
            };
            accounts.entry(speaker).or_default().events.push(event);
        }
        for (speaker, account) in &mut accounts {
            let is_own = |row: &&Row| row.line.as_ref().is_ok_and(|line| line.from == *speaker);
            account.archive = archive.iter().filter(is_own).cloned().collect();
        }
        accounts.insert(room, Account { events: seen, archive: archive.to_vec(), backwards: None });
        Self(accounts)
    }
}

/// The events of one account's client, and the account's archive after the run.
#[derive(Clone, Debug, Default)]
pub struct Account {
    /// The client's events, in order.
    pub events: Vec<Event>,
    /// Its archive, walked from the beginning to the end.
    pub archive: Vec<Row>,
    /// The ids of its archive, walked from the end to the beginning in pages of another size, if that was done.
    pub backwards: Option<Vec<String>>,
}

/// A message in an archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// Its archive id.
    pub id: String,
    /// The line, or the message's text if that is not a valid line.
    pub line: Result<Line, String>,
}

/// An event that a client has recorded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The client was about to send this line. Whether it was sent is unknown.
    Sent(Line),
    /// The server acknowledged this line and is responsible for it.
    Counted(Line),
    /// This line bounced with an error and will not be delivered.
    Refused(Line),
    /// This line may have been lost with its session, and is sent again in the next one.
    Resent(Line),
    /// The client received this line.
    Received(Line),
    /// The client received a message that is not a valid line.
    Altered(String),
    /// The client received another account's unavailable presence.
    Unavailable(u32),
    /// The connection was lost.
    Disconnected,
    /// The server acknowledged more than was sent.
    Miscounted,
    /// The session was resumed.
    Resumed,
    /// The client bound a new session.
    NewSession,
}
