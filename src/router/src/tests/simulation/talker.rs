//! A simulated user that exchanges messages with accounts and rooms, and records what it observes.

use std::collections::{BTreeMap, HashMap, HashSet};

use vesta_tests::ledger::history::Event;
use vesta_tests::ledger::line::Line;
use vesta_xmpp::{Element, Envelope, Flags, MessageType, PresenceType, StanzaType, ns};

use super::client::{Client, News};
use super::occupants::Movement;
use super::rooms;
use super::stage::{Person, account, number_of};
use super::visits::Stay;

const READS_ARCHIVE: &str = "<iq type='set' id='missed'><query xmlns='urn:xmpp:mam:2'><set \
     xmlns='http://jabber.org/protocol/rsm'><max>500</max><before/></set></query></iq>";

/// The run name that marks the simulation's messages.
pub(super) const RUN: &str = "simulation";

/// A simulated user with its client and its recorded history.
pub(super) struct Talker {
    pub(super) number: u32,
    pub(super) client: Client,
    /// How many sessions the user has had.
    sessions: u32,
    sequences: HashMap<u32, u32>,
    /// The accounts whose last presence was available.
    sees: HashSet<u32>,
    pub(super) events: Vec<Event>,
    /// The joins and leaves that rooms have announced to this user.
    pub(super) movements: Vec<Movement>,
    /// The user's state in each room that it visits, by room number.
    pub(super) stays: BTreeMap<u32, Stay>,
}

fn is_of_archive(stanza: &Envelope) -> bool {
    stanza.to_element().is_ok_and(|it| it.child(ns::ARCHIVE, "result").is_some())
}

/// Parses a message's body as a `Line`. Fails if the body is not one.
pub(super) fn line(stanza: &Envelope) -> Result<Line, String> {
    let body = stanza.to_element().ok().and_then(|it| it.child(ns::CLIENT, "body").map(Element::text));
    Line::from_text(RUN, &body.unwrap_or_default())
}

fn received(stanza: &Envelope) -> Event {
    match line(stanza) {
        Ok(line) => Event::Received(line),
        Err(text) => Event::Altered(text),
    }
}

impl Person for Talker {
    fn new(number: u32) -> Self {
        Self {
            number,
            client: Client::new(account(number)),
            sessions: 0,
            sequences: HashMap::new(),
            sees: HashSet::new(),
            events: Vec::new(),
            movements: Vec::new(),
            stays: BTreeMap::new(),
        }
    }

    fn client(&mut self) -> &mut Client {
        &mut self.client
    }

    fn hears(&mut self, news: News) {
        match news {
            News::Bound => {
                self.sessions += 1;
                if self.sessions > 1 {
                    self.notes(Event::NewSession);
                }
            }
            News::Begun(uncounted) => self.begins(uncounted),
            News::Resumed => self.notes(Event::Resumed),
            News::Came(stanza) => self.reads(&stanza),
            News::Counted(stanza) => line(&stanza).into_iter().for_each(|line| self.notes(Event::Counted(line))),
            News::Disconnected => self.notes(Event::Disconnected),
        }
    }
}

impl Talker {
    fn notes(&mut self, event: Event) {
        tracing::debug!(talker = self.number, ?event);
        self.events.push(event);
    }

    /// Starts a new session: sends initial presence and resends unacked messages.
    fn begins(&mut self, uncounted: Vec<Envelope>) {
        // Messages that the old session did not receive may exist only in the archive.
        if self.sessions > 1 {
            self.client.says(READS_ARCHIVE);
        }
        self.client.says("<presence/>");
        for stanza in uncounted {
            if let Ok(line) = line(&stanza) {
                self.notes(Event::Resent(line));
                self.client.sends(stanza);
            }
        }
    }

    /// Sends the next message to an account or a room.
    pub(super) fn says(&mut self, to: u32) {
        let sequence = self.sequences.entry(to).or_insert(0);
        *sequence += 1;
        let line = Line { from: self.number, to, sequence: *sequence };
        self.notes(Event::Sent(line));
        let (kind, to) = match rooms::address(to) {
            Some(room) => (MessageType::Groupchat, room),
            None => (MessageType::Chat, account(to)),
        };
        let mut message = Envelope::new(StanzaType::Message(kind)).with_to(to);
        message.id = Some(line.id().into());
        message.append(&Element::new(ns::CLIENT, "body").with_text(line.text(RUN)));
        message.append(&Element::new(ns::STANZA_ID, "origin-id").with("id", line.id()));
        self.client.sends(message);
    }

    fn reads(&mut self, stanza: &Envelope) {
        if let Some(room) = stanza.from.as_ref().and_then(rooms::number_of)
            && stanza.kind != StanzaType::Message(MessageType::Error)
        {
            return self.reads_in_room(room, stanza);
        }
        let from = stanza.from.as_ref().and_then(|from| number_of(from.as_str()));
        match stanza.kind {
            StanzaType::Message(MessageType::Error) => {
                let line = stanza.id.as_deref().and_then(Line::from_id).expect("an answer to a line");
                tracing::debug!(talker = self.number, ?line, from = ?stanza.from, answer = ?stanza.to_element(), "refused");
                self.notes(Event::Refused(line));
            }
            // A result of the archive query at the start of the session.
            StanzaType::Message(_) if is_of_archive(stanza) => {}
            StanzaType::Message(_) => self.notes(received(stanza)),
            StanzaType::Presence(PresenceType::Available) => self.sees.extend(from),
            // Ignore the response to a probe for a contact that has not been online yet.
            StanzaType::Presence(PresenceType::Unavailable) => {
                let gone = from.and_then(|from| self.sees.take(&from)).filter(|gone| *gone != self.number);
                gone.into_iter().for_each(|gone| self.notes(Event::Unavailable(gone)));
            }
            _ => {}
        }
    }

    /// Handles a stanza from a room. The only message from the room's own JID is its subject.
    fn reads_in_room(&mut self, room: u32, stanza: &Envelope) {
        let who = stanza.from.as_ref().and_then(|from| number_of(from.resource()?));
        if let Some(stay) = self.stays.get_mut(&room) {
            stay.hear(stanza, who == Some(self.number));
        }
        let Some(who) = who.filter(|_| !stanza.kind.is_error()) else { return };
        match stanza.kind {
            // Room history, sent on joining.
            StanzaType::Message(_) if stanza.flags.has(Flags::DELAY) => {}
            StanzaType::Message(_) => self.notes(received(stanza)),
            StanzaType::Presence(kind) => {
                let movement = Movement { room, who, enters: kind == PresenceType::Available };
                tracing::debug!(talker = self.number, ?movement);
                self.movements.push(movement);
            }
            StanzaType::Iq(_) => {}
        }
    }
}
