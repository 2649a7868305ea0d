//! The lines that wait for the flood limit, and the messages that wait for the server's verdict.
//!
//! IRC has no acknowledgements, but a server answers commands in order. A PING follows each batch of messages with one
//! sender and one target. An error that names the target before the PONG belongs to that batch.

use std::collections::VecDeque;

use crate::link::Origin;

const BATCH_MESSAGES_MAX: usize = 8;
const UNCONFIRMED_BATCHES_MAX: usize = 1_000;

pub(super) struct Message {
    pub(super) target: String,
    /// `None` for the bridge's own notices.
    pub(super) origin: Option<Origin>,
    pub(super) lines: Vec<String>,
}

/// Sent messages with one sender and one target, which one PONG confirms.
struct Batch {
    target: String,
    origin: Option<Origin>,
    /// The number of lines of each message.
    line_counts: Vec<usize>,
    refused_lines: usize,
    refusal: String,
    /// The token of the PING that has closed the batch.
    ping: Option<u64>,
}

#[derive(Default)]
pub(super) struct Outbox {
    /// The bridge's own commands, and the rest of the current message.
    lines: VecDeque<String>,
    messages: VecDeque<Message>,
    unconfirmed: VecDeque<Batch>,
    last_ping: u64,
}

impl Outbox {
    pub(super) fn push_command(&mut self, line: String) {
        if !self.lines.contains(&line) {
            self.lines.push_back(line);
        }
    }

    pub(super) fn push_message(&mut self, message: Message) {
        self.messages.push_back(message);
    }

    /// Whether the bridge may take the next XMPP event. It takes none while anything waits to be sent.
    pub(super) fn has_capacity(&self) -> bool {
        self.lines.is_empty() && self.messages.is_empty() && self.unconfirmed.len() < UNCONFIRMED_BATCHES_MAX
    }

    /// Whether there is a line to send, which may be the PING that closes the open batch.
    pub(super) fn has_line(&self) -> bool {
        !self.lines.is_empty()
            || !self.messages.is_empty()
            || self.unconfirmed.back().is_some_and(|it| it.ping.is_none())
    }

    /// The next line to send. Once a message is sent completely, the next one joins the open batch if it fits.
    /// Otherwise a PING closes that batch first.
    pub(super) fn next_line(&mut self) -> Option<String> {
        if let Some(line) = self.lines.pop_front() {
            return Some(line);
        }
        if let Some(batch) = self.unconfirmed.back_mut().filter(|it| it.ping.is_none()) {
            let fits = |it: &mut Message| {
                it.target == batch.target && it.origin == batch.origin && batch.line_counts.len() < BATCH_MESSAGES_MAX
            };
            let Some(message) = self.messages.pop_front_if(fits) else {
                self.last_ping += 1;
                batch.ping = Some(self.last_ping);
                return Some(format!("PING :{}", self.last_ping));
            };
            batch.line_counts.push(message.lines.len());
            self.lines.extend(message.lines);
        } else {
            let Message { target, origin, lines } = self.messages.pop_front()?;
            self.unconfirmed.push_back(Batch {
                target,
                origin,
                line_counts: vec![lines.len()],
                refused_lines: 0,
                refusal: String::new(),
                ping: None,
            });
            self.lines.extend(lines);
        }
        self.lines.pop_front()
    }

    /// Attributes an error to the oldest unconfirmed batch, if the error is about its target.
    pub(super) fn on_error(&mut self, is_about: impl Fn(&str) -> bool, text: &str) {
        if let Some(batch) = self.unconfirmed.front_mut().filter(|it| is_about(&it.target)) {
            batch.refused_lines += 1;
            batch.refusal = format!("the IRC server refused the message for {}: {text}", batch.target);
        }
    }

    /// Returns the messages that a PONG settles, each with its refusal if it has one.
    pub(super) fn on_pong(&mut self, token: u64) -> Vec<(Origin, Option<String>)> {
        let mut outcomes = Vec::new();
        while let Some(batch) = self.unconfirmed.pop_front_if(|it| it.ping.is_some_and(|ping| ping <= token)) {
            let Some(origin) = batch.origin else { continue };
            // An error does not identify its line, so the last lines of the batch count as the refused ones. A message
            // is refused if the lines after it are too few to account for all errors.
            let mut later_lines: usize = batch.line_counts.iter().sum();
            for count in batch.line_counts {
                later_lines -= count;
                let is_refused = batch.refused_lines > later_lines;
                outcomes.push((origin.clone(), is_refused.then(|| batch.refusal.clone())));
            }
        }
        outcomes
    }

    /// Returns the unconfirmed messages. They are not sent again, because one of them may have caused the disconnect.
    pub(super) fn on_disconnect(&mut self) -> Vec<Origin> {
        self.lines.clear();
        let mut origins = Vec::new();
        for batch in self.unconfirmed.drain(..) {
            let Some(origin) = batch.origin else { continue };
            let message_count = batch.line_counts.len();
            origins.extend(std::iter::repeat_n(origin, message_count));
        }
        origins
    }
}
