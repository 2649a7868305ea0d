//! The actions that wait for the XMPP server. Each link has its own queue, so that its retries delay no other link.

use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use vesta_xmpp::{BareJid, Element, Envelope, StanzaType, ns};

use super::{QUEUE_CAPACITY, RemoteUser, XmppHandle, new_id};
use crate::link::{Direction, DropReason, LinkId, Origin};
use crate::status::now_ms;

/// A stanza to send, or a room to join or leave, on behalf of the other network.
#[derive(Debug)]
pub(crate) struct Action {
    pub(super) kind: ActionKind,
    /// Where a relayed message comes from. `None` for every other action.
    pub(super) origin: Option<Origin>,
    pub(super) retry: Retry,
}

/// How long an action is retried while the XMPP server is connected.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Retry {
    /// A few times, after a temporary error. A room message outlasts an outage of the bridge's own server.
    Briefly,
    /// Without limit after a temporary error, and for a minute while the link's room or node is unusable.
    Persistently,
    /// Without limit in both cases.
    Forever,
}

#[derive(Debug)]
pub(super) enum ActionKind {
    Join(BareJid, RemoteUser),
    /// The room, and the id of the remote user who leaves it.
    Leave(BareJid, String),
    /// The room, the sender (`None` for the bridge itself) and the message.
    RoomMessage(BareJid, Option<RemoteUser>, Envelope),
    Send(Envelope),
}

impl Action {
    fn new(kind: ActionKind) -> Self {
        Self { kind, origin: None, retry: Retry::Briefly }
    }

    pub(crate) fn join(room: &BareJid, remote_user: RemoteUser) -> Self {
        Self::new(ActionKind::Join(room.clone(), remote_user))
    }

    pub(crate) fn leave(room: &BareJid, id: &str) -> Self {
        Self::new(ActionKind::Leave(room.clone(), id.into()))
    }

    /// A room message from a remote user, who joins first if needed, or from the bridge itself. Without `to`, it goes
    /// to the whole room.
    pub(crate) fn room_message(room: &BareJid, remote_user: Option<RemoteUser>, mut message: Envelope) -> Self {
        message.to.get_or_insert_with(|| room.clone().into());
        Self::new(ActionKind::RoomMessage(room.clone(), remote_user, with_origin_id(message)))
    }

    /// Sends any stanza that already has `from` and `to`.
    pub(crate) fn send(stanza: Envelope) -> Self {
        Self::new(ActionKind::Send(with_origin_id(stanza)))
    }

    /// Marks the action as a relayed message, which is counted as delivered or dropped.
    pub(crate) fn with_origin(self, origin: Origin) -> Self {
        Self { origin: Some(origin), ..self }
    }

    pub(crate) fn with_retry(self, retry: Retry) -> Self {
        Self { retry, ..self }
    }

    pub(super) fn stanza(&self) -> Option<&Envelope> {
        match &self.kind {
            ActionKind::RoomMessage(.., stanza) | ActionKind::Send(stanza) => Some(stanza),
            ActionKind::Join(..) | ActionKind::Leave(..) => None,
        }
    }
}

/// Ensures that the stanza has an `id`, and adds it to a message as `origin-id`, so that the server can deduplicate
/// retries.
fn with_origin_id(mut stanza: Envelope) -> Envelope {
    let id = stanza.id.get_or_insert_with(|| new_id().into()).clone();
    if matches!(stanza.kind, StanzaType::Message(_)) && !stanza.kind.is_error() {
        stanza.append(&Element::new(ns::STANZA_ID, "origin-id").with("id", id));
    }
    stanza
}

/// An action's position in its queue.
#[derive(Clone, Copy)]
pub(crate) struct Ticket {
    queue: usize,
    number: u64,
}

/// One queue for the actions without a link, followed by one for each link.
pub(super) struct Queues {
    senders: Vec<mpsc::Sender<Action>>,
    /// How many actions have entered each queue so far.
    queued_counts: Mutex<Vec<u64>>,
    /// How many actions of each queue have been confirmed or dropped. They finish in order.
    finished_counts: watch::Sender<Vec<u64>>,
}

type Receivers = Vec<(Option<LinkId>, mpsc::Receiver<Action>)>;

/// The index of a link's queue. Queue 0 holds the actions without a link.
fn queue_of(link: Option<LinkId>) -> usize {
    link.map_or(0, |it| it + 1)
}

/// The reverse of `queue_of`.
fn link_of(queue: usize) -> Option<LinkId> {
    queue.checked_sub(1)
}

impl Queues {
    /// Creates the queues. Also returns the receiving end of each queue, with its link.
    pub(super) fn new(link_count: usize) -> (Self, Receivers) {
        let queue_count = link_count + 1;
        let mut senders = Vec::new();
        let mut receivers = Vec::new();
        for queue in 0..queue_count {
            let (sender, receiver) = mpsc::channel(QUEUE_CAPACITY);
            senders.push(sender);
            receivers.push((link_of(queue), receiver));
        }
        let queued_counts = Mutex::new(vec![0; queue_count]);
        let finished_counts = watch::Sender::new(vec![0; queue_count]);
        (Self { senders, queued_counts, finished_counts }, receivers)
    }

    /// Records that the next `count` actions of the link's queue have been confirmed or dropped.
    pub(super) fn finish(&self, link: Option<LinkId>, count: usize) {
        self.finished_counts.send_modify(|counts| counts[queue_of(link)] += count as u64);
    }
}

impl XmppHandle {
    /// Queues an action. Waits while the link's queue is full.
    pub(crate) async fn enqueue(&self, link: LinkId, action: Action) -> Ticket {
        let queue = queue_of(Some(link));
        let permit = self.queues.senders[queue].reserve().await;
        self.enqueue_with_permit(queue, permit.ok(), action)
    }

    /// Queues an action, or drops it if the queue is full.
    pub(crate) fn try_enqueue(&self, link: Option<LinkId>, action: Action) {
        let queue = queue_of(link);
        self.enqueue_with_permit(queue, self.queues.senders[queue].try_reserve().ok(), action);
    }

    /// Queues the action in the slot that `permit` has reserved. Without a permit, the action is dropped.
    fn enqueue_with_permit(&self, queue: usize, permit: Option<mpsc::Permit<'_, Action>>, action: Action) -> Ticket {
        // Queued actions are numbered from 1, so this ticket counts as finished at once.
        let finished = Ticket { queue, number: 0 };
        if let Some(origin) = &action.origin
            && let Some(sender) = self.looping_sender(&action)
        {
            self.drop_looping_message(origin, sender);
            return finished;
        }
        let Some(permit) = permit else {
            if let Some(origin) = &action.origin {
                self.drop_message(origin, DropReason::QueueFull, "too many messages wait for the XMPP server");
            }
            return finished;
        };
        // The lock is held during the send, so that the ticket numbers follow the order of the queue.
        let mut counts = self.queues.queued_counts.lock();
        permit.send(action);
        counts[queue] += 1;
        Ticket { queue, number: counts[queue] }
    }

    /// The sender of a room message that a second relay has sent back.
    fn looping_sender<'a>(&self, action: &'a Action) -> Option<&'a str> {
        let ActionKind::RoomMessage(room, Some(sender), message) = &action.kind else { return None };
        if action.origin.as_ref()?.is_incidental {
            return None;
        }
        let text = vesta_client::stanza::body(message)?;
        let is_looping =
            self.state.lock().rooms.get_mut(room)?.loops.is_looping(Direction::ToXmpp, &sender.name, &text, now_ms());
        is_looping.then_some(sender.id.as_str())
    }

    /// How many more actions fit into a link's queue.
    pub(crate) fn free_queue_capacity(&self, link: LinkId) -> usize {
        self.queues.senders[queue_of(Some(link))].capacity()
    }

    /// Whether the action has been confirmed or dropped.
    pub(crate) fn is_finished(&self, ticket: Ticket) -> bool {
        self.queues.finished_counts.borrow()[ticket.queue] >= ticket.number
    }

    /// Changes whenever actions finish.
    pub(crate) fn watch_finished_actions(&self) -> watch::Receiver<Vec<u64>> {
        self.queues.finished_counts.subscribe()
    }

    /// Waits until the XMPP server is connected, and everything queued so far has been confirmed or dropped.
    pub(crate) async fn flush(&self) {
        self.wait_until_connected().await;
        let queued = self.queues.queued_counts.lock().clone();
        // This cannot fail, because `self` owns the watch channel's sender.
        let _ = self
            .watch_finished_actions()
            .wait_for(|counts| counts.iter().zip(&queued).all(|(finished, queued)| finished >= queued))
            .await;
    }
}
