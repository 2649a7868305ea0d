//! The messages for the broker, until PUBACK confirms them, or PINGRESP for QoS 0.
//!
//! A broker may refuse a message by closing the connection, and MQTT 3.1.1 has no other way. Messages are therefore
//! retransmitted one at a time, and one that keeps ending the connection is dropped.

use std::collections::VecDeque;

use super::Version;
use super::broker::{Limits, PACKET_TOO_LARGE, Reason};
use super::packet::{Message, SUBSCRIBE_PACKET_ID};
use crate::link::{DropReason, Origin};
use crate::xmpp::XmppHandle;

const UNACKED_MESSAGES_MAX: u16 = 20;
const UNCONFIRMED_MESSAGES_MAX: usize = 1_000;
/// A message is dropped after this many connections have ended while it was the only one in flight.
const DISCONNECTS_MAX: u32 = 3;

struct Outgoing {
    message: Message,
    /// `None` for the bridge's own status.
    origin: Option<Origin>,
    is_retransmission: bool,
    /// How many connections have ended while this was the only message in flight.
    disconnects: u32,
}

impl Outgoing {
    fn discard(&self, xmpp: &XmppHandle, reason: DropReason, cause: &str) {
        match &self.origin {
            Some(origin) => xmpp.drop_message(origin, reason, cause),
            None => xmpp.status.record_error(None, &format!("cannot publish to status_topic: {cause}")),
        }
    }
}

#[derive(Default)]
pub(super) struct Outbox {
    waiting: VecDeque<Outgoing>,
    unacked: VecDeque<Outgoing>,
    /// The sent QoS 0 messages, each with the number of pings before it.
    unconfirmed: VecDeque<(u64, Origin)>,
    pings: u64,
    pongs: u64,
    last_packet_id: u16,
}

impl Outbox {
    /// Removes the messages that wait to be sent.
    pub(super) fn take_unsent(&mut self) -> Vec<Origin> {
        self.waiting.drain(..).filter_map(|outgoing| outgoing.origin).collect()
    }

    pub(super) fn push(&mut self, mut message: Message, is_acknowledged: bool, origin: Option<Origin>) {
        // The ids cycle from 1 to just below those that SUBSCRIBE and UNSUBSCRIBE use.
        self.last_packet_id = self.last_packet_id % (SUBSCRIBE_PACKET_ID - 1) + 1;
        message.id = is_acknowledged.then_some(self.last_packet_id);
        self.waiting.push_back(Outgoing { message, origin, is_retransmission: false, disconnects: 0 });
    }

    pub(super) fn has_capacity(&self) -> bool {
        self.waiting.is_empty() && self.unconfirmed.len() < UNCONFIRMED_MESSAGES_MAX
    }

    /// Encodes as many waiting messages as the broker's limits allow, and calls `on_publish` for each.
    pub(super) fn write(
        &mut self,
        xmpp: &XmppHandle,
        version: Version,
        limits: &Limits,
        output: &mut Vec<u8>,
        mut on_publish: impl FnMut(&Message),
    ) {
        while self.may_publish(limits)
            && let Some(mut next) = self.waiting.pop_front()
        {
            if !limits.has_qos_1 {
                next.message.id = None;
            }
            next.message.retain &= limits.has_retain;
            // Only a QoS 1 message may have the DUP flag.
            let is_duplicate = next.is_retransmission && next.message.id.is_some();
            match version.encode_publish(&next.message, is_duplicate) {
                Err(error) => next.discard(xmpp, DropReason::Malformed, &format!("cannot encode it: {error}")),
                Ok(packet) if packet.len() > limits.packet_bytes_max => {
                    let cause = format!(
                        "it needs {} bytes, and the broker's maximum packet size is {}",
                        packet.len(),
                        limits.packet_bytes_max
                    );
                    next.discard(xmpp, DropReason::TooLarge, &cause);
                }
                Ok(packet) => {
                    output.extend(packet);
                    on_publish(&next.message);
                    if next.message.id.is_some() {
                        self.unacked.push_back(next);
                    } else if let Some(origin) = next.origin {
                        self.unconfirmed.push_back((self.pings, origin));
                    }
                }
            }
        }
        // The answer to a ping confirms the QoS 0 messages before it, so send one unless one is unanswered.
        if !self.unconfirmed.is_empty() && self.pongs >= self.pings {
            self.write_ping(version, output);
        }
    }

    /// Whether the window has room for a message, and no retransmission, which must be in flight alone, is unacked.
    fn may_publish(&self, limits: &Limits) -> bool {
        let window = usize::from(limits.receive_maximum.min(UNACKED_MESSAGES_MAX));
        let is_retransmitting = self.unacked.back().is_some_and(|it| it.is_retransmission);
        self.unacked.len() < window && !is_retransmitting
    }

    pub(super) fn write_ping(&mut self, version: Version, output: &mut Vec<u8>) {
        self.pings += 1;
        output.extend(version.encode_ping());
    }

    pub(super) fn on_pong(&mut self, xmpp: &XmppHandle) {
        self.pongs += 1;
        while let Some((_, origin)) = self.unconfirmed.pop_front_if(|(pings, _)| *pings < self.pongs) {
            xmpp.status.count_delivered(&origin);
        }
    }

    pub(super) fn on_ack(&mut self, xmpp: &XmppHandle, id: u16, reason: &Reason) {
        let position = self.unacked.iter().position(|it| it.message.id == Some(id));
        let Some(sent) = position.and_then(|at| self.unacked.remove(at)) else { return };
        if reason.is_failure() {
            let kind = if reason.code == PACKET_TOO_LARGE { DropReason::TooLarge } else { DropReason::Refused };
            sent.discard(xmpp, kind, &format!("the broker refused the message: {reason}"));
        } else if let Some(origin) = &sent.origin {
            xmpp.status.count_delivered(origin);
        }
    }

    /// Queues the unacked messages for retransmission, and counts the unconfirmed QoS 0 messages as dropped.
    /// `suspicion` is the connection's error, unless the broker has given a reason that cannot concern a packet.
    pub(super) fn on_disconnect(&mut self, xmpp: &XmppHandle, suspicion: Option<&str>) {
        // A message can be blamed only if it was the only one in flight.
        let is_alone = self.unacked.len() == 1 && self.unconfirmed.is_empty();
        let suspicion = if is_alone { suspicion } else { None };
        while let Some(mut sent) = self.unacked.pop_back() {
            if suspicion.is_some() {
                sent.disconnects += 1;
            }
            match suspicion {
                Some(error) if sent.disconnects >= DISCONNECTS_MAX => {
                    let cause = format!(
                        "the broker disconnects whenever it gets this message; check its limits on size, QoS, retention and topics ({error})"
                    );
                    sent.discard(xmpp, DropReason::Refused, &cause);
                }
                _ => self.waiting.push_front(Outgoing { is_retransmission: true, ..sent }),
            }
        }
        for (_, origin) in self.unconfirmed.drain(..) {
            xmpp.drop_message(&origin, DropReason::Unconfirmed, "the connection to the broker was lost");
        }
        // The next connection publishes the bridge's status anew.
        self.waiting.retain(|it| it.origin.is_some());
        self.pings = 0;
        self.pongs = 0;
    }
}
