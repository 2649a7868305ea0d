//! One phone: the steps of its login, and its answers to incoming stanzas.

use std::sync::{Arc, Once};

use tokio::sync::mpsc;
use tokio::time::timeout;
use vesta_xmpp::{Envelope, Flags, IqType, StanzaType, ns};

use super::connection::{ANSWER_TIMEOUT, Connection, Input, back_off};
use super::{Population, stanzas};
use crate::error::Error;

/// A phone with a bound session.
pub struct Phone {
    connection: Connection,
}

impl Phone {
    /// Binds a session, and sends no stanza.
    pub async fn connect(population: &Arc<Population>, number: usize) -> Result<Self, Error> {
        let connection = Box::pin(Connection::open(population.clone(), number)).await?;
        Ok(Self { connection })
    }

    /// Logs in completely. Tries again if the server is overloaded or the session is lost.
    pub async fn log_in(population: &Arc<Population>, number: usize) -> Result<Self, Error> {
        let mut attempt = 0;
        loop {
            attempt += 1;
            match Box::pin(Self::log_in_once(population, number)).await {
                Ok(phone) => return Ok(phone),
                Err(error) => back_off(population, number, attempt, error).await?,
            }
        }
    }

    async fn log_in_once(population: &Arc<Population>, number: usize) -> Result<Self, Error> {
        let mut phone = Self::connect(population, number).await?;
        let domain = population.target.domain();
        phone.request(stanzas::post_login_requests(domain)).await?;
        phone.send(vec![stanzas::initial_presence()]).await?;
        for (room, _) in population.arguments.rooms_of(number, domain) {
            phone.request(vec![stanzas::query_iq(&room, ns::DISCO_INFO)]).await?;
            phone.join_room(&room).await?;
            phone.request(vec![stanzas::last_archive_page_query(&room)]).await?;
        }
        Ok(phone)
    }

    pub async fn send(&mut self, stanzas: Vec<String>) -> Result<(), Error> {
        let requests_ack = false;
        self.connection.send(stanzas, requests_ack).await
    }

    async fn send_and_request_ack(&mut self, stanzas: Vec<String>) -> Result<(), Error> {
        let requests_ack = true;
        self.connection.send(stanzas, requests_ack).await
    }

    /// Sends IQ requests together, and waits for their answers. An error response is counted in the report's `refused`
    /// figure.
    pub async fn request(&mut self, requests: Vec<String>) -> Result<(), Error> {
        let count = requests.len();
        self.send(requests).await?;
        for _ in 0..count {
            self.wait_for(|stanza| matches!(stanza.kind, StanzaType::Iq(IqType::Result | IqType::Error))).await?;
        }
        Ok(())
    }

    /// Joins a room, and waits for its subject or an error.
    pub async fn join_room(&mut self, room: &str) -> Result<(), Error> {
        self.send(vec![stanzas::join_presence(room, &self.nick())]).await?;
        let is_from_room = |stanza: &Envelope| stanza.from.as_ref().is_some_and(|from| from.bare_str() == room);
        self.wait_for(|stanza| is_from_room(stanza) && (stanza.flags.has(Flags::SUBJECT) || stanza.kind.is_error()))
            .await
    }

    /// Creates a persistent room, and stays in it.
    pub async fn create_room(&mut self, room: &str) -> Result<(), Error> {
        self.send(vec![stanzas::join_presence(room, &self.nick())]).await?;
        self.wait_for(|stanza| matches!(stanza.kind, StanzaType::Presence(_))).await?;
        self.request(vec![stanzas::configure_room_iq(room)]).await
    }

    /// Answers incoming stanzas and sends those from `outbox`, until that channel is closed. Logs in again if the
    /// session is lost.
    pub(super) async fn stay_online(mut self, mut outbox: mpsc::Receiver<Vec<String>>) -> Result<(), Error> {
        loop {
            let outcome = tokio::select! {
                input = self.connection.read() => self.handle_input(input).await.map(drop),
                stanzas = outbox.recv() => match stanzas {
                    Some(stanzas) => self.send_and_request_ack(stanzas).await,
                    None => return self.log_out().await,
                },
            };
            if let Err(error) = outcome {
                let population = self.connection.population.clone();
                let number = self.connection.phone_index;
                let attempt = 1;
                back_off(&population, number, attempt, error).await?;
                self = Self::log_in(&population, number).await?;
            }
        }
    }

    pub async fn log_out(self) -> Result<(), Error> {
        self.connection.close().await
    }

    fn nick(&self) -> String {
        format!("phone{}", self.connection.phone_index)
    }

    /// Handles incoming stanzas until one satisfies `is_awaited`.
    async fn wait_for(&mut self, is_awaited: impl Fn(&Envelope) -> bool) -> Result<(), Error> {
        loop {
            let input =
                timeout(ANSWER_TIMEOUT, self.connection.read()).await.map_err(|_| Error::TimedOut("an answer"))?;
            if self.handle_input(input).await?.is_some_and(|stanza| is_awaited(&stanza)) {
                return Ok(());
            }
        }
    }

    /// Counts and answers an incoming stanza, and returns it.
    async fn handle_input(&mut self, input: Input) -> Result<Option<Envelope>, Error> {
        let Some(stanza) = self.connection.process_input(input).await? else { return Ok(None) };
        let counter = match stanza.kind {
            kind if kind.is_error() => {
                static FIRST_ERROR_REPORT: Once = Once::new();
                FIRST_ERROR_REPORT.call_once(|| eprintln!("the first refusal: {stanza:?}"));
                "refused"
            }
            StanzaType::Presence(_) => "presences",
            StanzaType::Iq(IqType::Get | IqType::Set) => {
                self.answer_request(&stanza).await?;
                "requests"
            }
            StanzaType::Message(_) if stanza.flags.has(Flags::BODY) => {
                self.record_and_acknowledge_message(&stanza).await?;
                "messages"
            }
            StanzaType::Message(_) if stanza.flags.has(Flags::MARKER) => "markers",
            StanzaType::Message(_) if has_payload(&stanza, ns::PUBSUB_EVENT) => "notifications",
            _ => "other",
        };
        self.connection.population.increment_counter(counter);
        Ok(Some(stanza))
    }

    /// Answers a disco#info query with the phone's features, and any other request with an empty result.
    async fn answer_request(&mut self, request: &Envelope) -> Result<(), Error> {
        let payload = if has_payload(request, ns::DISCO_INFO) { stanzas::own_disco_info() } else { String::new() };
        let to = match &request.from {
            Some(from) => format!(" to='{from}'"),
            None => String::new(),
        };
        let id = request.id.as_deref().unwrap_or_default();
        self.send(vec![format!("<iq type='result' id='{id}'{to}>{payload}</iq>")]).await
    }

    /// Records a message's latency, and sends a receipt and a read marker if it asks for a receipt.
    async fn record_and_acknowledge_message(&mut self, message: &Envelope) -> Result<(), Error> {
        // The sender uses the time at which the message was due as its id.
        let due_us = message.id.as_deref().and_then(|id| id.parse().ok());
        let (Some(from), Some(due_us)) = (&message.from, due_us) else { return Ok(()) };
        let population = &self.connection.population;
        let recorder = &population.recorder;
        let latency_us = stanzas::wall_clock_us().saturating_sub(due_us);
        let now_us = recorder.now_us();
        let has_recipient_resumed = message.to.as_ref().is_some_and(|to| population.has_resumed_since(to, due_us));
        let was_interrupted = has_recipient_resumed || population.has_resumed_since(from, due_us);
        let name = if was_interrupted { "interrupted_message" } else { "message" };
        recorder.record_named(name, now_us, now_us.checked_sub(latency_us));
        if message.flags.has(Flags::RECEIPT) {
            for confirmation in stanzas::receipt_and_marker(from.as_str(), due_us) {
                self.send(vec![confirmation]).await?;
            }
        }
        Ok(())
    }
}

fn has_payload(stanza: &Envelope, namespace: &str) -> bool {
    stanza.payload.as_ref().is_some_and(|payload| &*payload.namespace == namespace)
}
