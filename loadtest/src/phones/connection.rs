//! A phone's stream with stream management (XEP-0198). When the connection is lost, it resumes at the next server
//! address.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};
use vesta_client::Stream;
use vesta_xmpp::ns::STREAM_MANAGEMENT;
use vesta_xmpp::scan::Item;
use vesta_xmpp::{Element, Envelope, ns};

use super::Population;
use crate::error::Error;
use crate::login;
use crate::random::Random;

/// The maximum number of attempts at a login or a resumption.
const CONNECT_ATTEMPTS_MAX: u32 = 30;
/// How long a phone waits for an answer without receiving anything.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

/// The outcome of reading from the stream.
pub(super) type Input = Result<Item, vesta_client::Error>;

/// A phone's stream, and the state that is needed to resume it.
pub(super) struct Connection {
    pub(super) population: Arc<Population>,
    pub(super) phone_index: usize,
    stream: Stream,
    resumption_id: String,
    /// The number of stanzas received from the server.
    received_count: u32,
    /// The number of sent stanzas that the server has acknowledged.
    acked_count: u32,
    /// The sent stanzas without an ack, oldest first. They are sent again after a resumption.
    unacked: VecDeque<String>,
}

/// Waits before the next attempt, with exponential backoff and jitter. Returns the error if no further attempt is due.
pub(super) async fn back_off(population: &Population, number: usize, attempt: u32, error: Error) -> Result<(), Error> {
    if attempt >= CONNECT_ATTEMPTS_MAX || matches!(error, Error::Usage(_)) {
        return Err(error);
    }
    population.increment_counter("login_retries");
    // The upper bound doubles with each attempt, from 40 ms to about 10 s.
    let longest = Duration::from_millis(20 << attempt.min(9));
    let jitter = Random::new(attempt.into(), number as u64).next_fraction();
    sleep(longest.mul_f64(jitter)).await;
    Ok(())
}

/// Sends a stream management request and returns its answer. Stanzas that arrive before the answer are skipped.
async fn negotiate(stream: &mut Stream, request: &str) -> Result<Element, Error> {
    stream.send_raw(request.as_bytes()).await?;
    loop {
        match timeout(ANSWER_TIMEOUT, stream.next()).await.map_err(|_| Error::TimedOut("stream management"))?? {
            Item::Element(answer) if answer.namespace() == STREAM_MANAGEMENT => return Ok(answer),
            Item::Stanza(_) => {}
            other => return Err(Error::unexpected("an answer of stream management", &other)),
        }
    }
}

impl Connection {
    /// Logs in, and enables stream management with resumption.
    pub(super) async fn open(population: Arc<Population>, phone_index: usize) -> Result<Self, Error> {
        let (mut stream, _) =
            login::log_in(&population.target, &population.accounts[phone_index], population.mechanism, "phone").await?;
        let enabled = negotiate(&mut stream, &format!("<enable xmlns='{STREAM_MANAGEMENT}' resume='true'/>")).await?;
        let id = enabled.attribute("id").ok_or_else(|| Error::Usage("the server does not offer resumption".into()))?;
        Ok(Self {
            population,
            phone_index,
            stream,
            resumption_id: id.into(),
            received_count: 0,
            acked_count: 0,
            unacked: VecDeque::new(),
        })
    }

    /// Sends stanzas in one write, optionally followed by a request for an ack.
    pub(super) async fn send(&mut self, stanzas: Vec<String>, requests_ack: bool) -> Result<(), Error> {
        let request = if requests_ack { format!("<r xmlns='{STREAM_MANAGEMENT}'/>") } else { String::new() };
        let text = stanzas.concat() + &request;
        self.unacked.extend(stanzas);
        self.write(&text).await
    }

    /// Reads the next item, which must be passed to [`Connection::process_input`]. Cancel safe.
    pub(super) async fn read(&mut self) -> Input {
        self.stream.next().await
    }

    /// Handles stream management and the loss of the connection, and returns a stanza to the caller.
    pub(super) async fn process_input(&mut self, input: Input) -> Result<Option<Envelope>, Error> {
        match input {
            Ok(Item::Stanza(stanza)) => {
                self.received_count += 1;
                return Ok(Some(stanza));
            }
            Ok(Item::Element(request)) if request.is(STREAM_MANAGEMENT, "r") => self.write(&self.ack_xml()).await?,
            Ok(Item::Element(ack)) if ack.is(STREAM_MANAGEMENT, "a") => self.drop_acked(&ack),
            // Ignore a stream error: the end of the stream follows, and triggers the resumption.
            Ok(Item::Element(error)) if error.is(ns::STREAM, "error") => {}
            Ok(Item::Close) | Err(_) => Box::pin(self.resume()).await?,
            Ok(other) => return Err(Error::unexpected("a stanza", &other)),
        }
        Ok(None)
    }

    pub(super) async fn close(mut self) -> Result<(), Error> {
        self.write(&self.ack_xml()).await?;
        self.stream.send_closing_tag().await?;
        while self.stream.read_raw().await.is_ok_and(|bytes| !bytes.is_empty()) {}
        Ok(())
    }

    fn ack_xml(&self) -> String {
        format!("<a xmlns='{STREAM_MANAGEMENT}' h='{}'/>", self.received_count)
    }

    /// Forgets the stanzas that the `h` attribute of `ack` covers.
    fn drop_acked(&mut self, ack: &Element) {
        let handled = ack.attribute("h").and_then(|count| count.parse().ok()).unwrap_or(0);
        while self.acked_count < handled && self.unacked.pop_front().is_some() {
            self.acked_count += 1;
        }
    }

    /// Writes `text`. If that fails, resumes the stream, which sends the unacked stanzas again.
    async fn write(&mut self, text: &str) -> Result<(), Error> {
        match self.stream.send_raw(text.as_bytes()).await {
            Ok(()) => Ok(()),
            Err(_) => Box::pin(self.resume()).await,
        }
    }

    /// Reconnects with backoff, resumes the stream, and retransmits the unacked stanzas.
    async fn resume(&mut self) -> Result<(), Error> {
        let mut attempt = 0;
        let answer = loop {
            attempt += 1;
            match self.request_resumption().await {
                Ok(answer) => break answer,
                Err(error) => back_off(&self.population, self.phone_index, attempt, error).await?,
            }
        };
        if answer.name() != "resumed" {
            self.population.increment_counter("not_resumed");
            return Err(Error::unexpected("<resumed/>", &Item::Element(answer)));
        }
        self.population.record_resumption(self.phone_index);
        self.drop_acked(&answer);
        let retransmission = self.unacked.make_contiguous().concat();
        Ok(self.stream.send_raw(retransmission.as_bytes()).await?)
    }

    async fn request_resumption(&mut self) -> Result<Element, Error> {
        let Population { target, accounts, mechanism, .. } = &*self.population;
        self.stream = login::connect_and_authenticate(target, &accounts[self.phone_index], *mechanism).await?;
        let request = format!(
            "<resume xmlns='{STREAM_MANAGEMENT}' h='{}' previd='{}'/>",
            self.received_count, self.resumption_id
        );
        negotiate(&mut self.stream, &request).await
    }
}
