//! The lines that wait for the flood limit, and the messages that wait for the server's verdict.
//!
//! People's messages go first. Notices and confirmations use only the allowance that is left.
//!
//! IRC has no acknowledgements, but a server answers commands in order. A PING follows each batch of messages. An error
//! before the PONG belongs to that batch's messages for the target that it names.

use std::collections::VecDeque;

use crate::link::Origin;

/// A PING closes a batch of this size even if further messages wait.
const BATCH_MESSAGES_MAX: usize = 32;
const UNCONFIRMED_BATCHES_MAX: usize = 1_000;
/// The oldest of more notices about dropped messages is left out. Those messages are still counted.
const NOTICES_MAX: usize = 100;

pub(super) struct Message {
    pub(super) target: String,
    pub(super) origin: Option<Origin>,
    pub(super) lines: Vec<String>,
}

struct SentMessage {
    target: String,
    origin: Option<Origin>,
    /// The number of its lines that no error has been attributed to.
    unrefused_lines: usize,
    refusal: Option<String>,
}

/// Sent messages that one PONG confirms.
#[derive(Default)]
struct Batch {
    messages: Vec<SentMessage>,
    /// The token of the PING that has closed the batch.
    ping: Option<u64>,
}

#[derive(Default)]
pub(super) struct Outbox {
    /// The bridge's own commands, and the rest of the current message.
    lines: VecDeque<String>,
    messages: VecDeque<Message>,
    notices: VecDeque<String>,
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

    pub(super) fn push_notice(&mut self, line: String) {
        if self.notices.len() == NOTICES_MAX {
            self.notices.pop_front();
        }
        self.notices.push_back(line);
    }

    /// Whether the bridge may take the next XMPP event. It takes none while a message waits to be sent.
    pub(super) fn has_capacity(&self) -> bool {
        !self.has_urgent_line() && self.unconfirmed.len() < UNCONFIRMED_BATCHES_MAX
    }

    /// Whether a message or a command waits.
    pub(super) fn has_urgent_line(&self) -> bool {
        !self.lines.is_empty() || !self.messages.is_empty()
    }

    /// Whether there is a line to send, which may be a notice or the PING that closes the open batch.
    pub(super) fn has_line(&self) -> bool {
        self.has_urgent_line()
            || !self.notices.is_empty()
            || self.unconfirmed.back().is_some_and(|it| it.ping.is_none())
    }

    pub(super) fn next_line(&mut self) -> Option<String> {
        if let Some(line) = self.lines.pop_front() {
            return Some(line);
        }
        let open_batch = self.unconfirmed.back_mut().filter(|it| it.ping.is_none());
        let is_open = open_batch.is_some();
        if let Some(batch) = open_batch.filter(|it| self.messages.is_empty() || it.messages.len() >= BATCH_MESSAGES_MAX)
        {
            self.last_ping += 1;
            batch.ping = Some(self.last_ping);
            return Some(format!("PING :{}", self.last_ping));
        }
        let Some(message) = self.messages.pop_front() else { return self.notices.pop_front() };
        if !is_open {
            self.unconfirmed.push_back(Batch::default());
        }
        let Message { target, origin, lines } = message;
        let sent = SentMessage { target, origin, unrefused_lines: lines.len(), refusal: None };
        self.unconfirmed.back_mut()?.messages.push(sent);
        self.lines.extend(lines);
        self.lines.pop_front()
    }

    /// Attributes an error to a message of the oldest unconfirmed batch. An error does not identify its line, so it
    /// counts for the last one that has been sent to its target.
    pub(super) fn on_error(&mut self, is_about: impl Fn(&str) -> bool, text: &str) {
        let Some(batch) = self.unconfirmed.front_mut() else { return };
        if let Some(message) = batch.messages.iter_mut().rfind(|it| it.unrefused_lines > 0 && is_about(&it.target)) {
            message.unrefused_lines -= 1;
            message.refusal = Some(format!("the IRC server refused the message for {}: {text}", message.target));
        }
    }

    /// Returns the messages that a PONG settles, each with its refusal if it has one.
    pub(super) fn on_pong(&mut self, token: u64) -> Vec<(Origin, Option<String>)> {
        let mut outcomes = Vec::new();
        while let Some(batch) = self.unconfirmed.pop_front_if(|it| it.ping.is_some_and(|ping| ping <= token)) {
            outcomes.extend(batch.messages.into_iter().filter_map(|it| Some((it.origin?, it.refusal))));
        }
        outcomes
    }

    /// Removes the messages of which no line has been sent.
    pub(super) fn take_unsent(&mut self) -> Vec<Origin> {
        self.messages.drain(..).filter_map(|message| message.origin).collect()
    }

    /// Returns the unconfirmed messages. They are not sent again, because one of them may have caused the disconnect.
    pub(super) fn on_disconnect(&mut self) -> Vec<Origin> {
        self.lines.clear();
        self.unconfirmed.drain(..).flat_map(|batch| batch.messages).filter_map(|message| message.origin).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(target: &str) -> Message {
        Message { target: target.into(), origin: Some(Origin::remote(None, None)), lines: vec![target.into()] }
    }

    #[test]
    fn messages_go_before_their_confirmation_and_before_notices() {
        let mut outbox = Outbox::default();
        outbox.push_notice("NOTICE".into());
        for target in ["#a", "#b", "#b", "#c", "#c"] {
            outbox.push_message(message(target));
        }
        let lines = Vec::from_iter(std::iter::from_fn(|| outbox.next_line()));
        assert_eq!(lines, ["#a", "#b", "#b", "#c", "#c", "PING :1", "NOTICE"]);

        for refused in ["#b", "#b", "#c"] {
            outbox.on_error(|target| target == refused, "no");
        }
        let is_refused = Vec::from_iter(outbox.on_pong(1).into_iter().map(|(_, refusal)| refusal.is_some()));
        assert_eq!(is_refused, [false, true, true, false, true]);
    }
}
