//! Batches frames into gRPC messages. A batch carries many frames, plus credits for the opposite direction. Each
//! *credit* allows the peer to send one more frame.
//!
//! A *fan-out* stanza has no `to`, because its frame lists the recipients. A connection manager gets one such frame per
//! shard. Consecutive frames of a batch that have the same stanza carry it only once, in the first frame.
//!
//! If the peer understands [runs](super::runs), consecutive frames with a common stanza or recipient are also nested in
//! the first of them. Those nested frames are its *run*.

use std::collections::VecDeque;

use prost::Message;

use crate::convert::WireEnvelope;
use crate::pacing::Urgency;
use crate::proto::{self, to_manager, to_owner, to_router};

/// How many frames one batch carries at most.
pub(super) const BATCH_FRAMES_MAX: usize = 256;
/// A batch is sent once it reaches this many bytes, which it exceeds by at most one frame.
pub(super) const BATCH_BYTES_TARGET: usize = 256 * 1024;

/// A generated protobuf message that carries a batch of frames and flow-control credits.
pub(super) trait Batch: Send + 'static {
    /// The generated protobuf type of the batch's frames.
    type Frame: Message + Send;

    /// Builds a batch from frames and credits.
    fn new(frames: Vec<Self::Frame>, credits: u32) -> Self;
    /// Splits the batch into frames and credits.
    fn into_parts(self) -> (Vec<Self::Frame>, u32);
    /// Returns the frame's stanza field, if it can hold a fan-out stanza.
    fn stanza(_: &mut Self::Frame) -> Option<&mut Option<WireEnvelope>> {
        None
    }
    /// Whether the batch's sender understands [runs](super::runs).
    fn takes_runs(&self) -> bool {
        false
    }

    /// Moves `next` into the run of `frame` if both share a stanza or a recipient. Returns the packed frame's size in
    /// bytes, or `None` if `next` must be sent as a frame of its own.
    fn pack(_frame: &mut Self::Frame, _next: &mut Self::Frame) -> Option<usize> {
        None
    }

    /// Adds a frame and those of its run to `frames`.
    fn unpack_into(frame: Self::Frame, frames: &mut Vec<Self::Frame>) {
        frames.push(frame)
    }

    /// How soon the frame must be sent.
    fn urgency(_: &Self::Frame) -> Urgency {
        Urgency::Immediate
    }
}

impl Batch for proto::ToRouterBatch {
    type Frame = proto::ToRouter;

    fn new(frames: Vec<Self::Frame>, credits: u32) -> Self {
        // Each grant of credits also tells the peer that this side understands runs.
        Self { frames, credits, takes_runs: credits > 0 }
    }

    fn into_parts(self) -> (Vec<Self::Frame>, u32) {
        (self.frames, self.credits)
    }

    fn takes_runs(&self) -> bool {
        self.takes_runs
    }

    fn urgency(frame: &Self::Frame) -> Urgency {
        frame.frame.as_ref().map_or(Urgency::Immediate, to_router_urgency)
    }
}

impl Batch for proto::ToManagerBatch {
    type Frame = proto::ToManager;

    fn new(frames: Vec<Self::Frame>, credits: u32) -> Self {
        Self { frames, credits }
    }

    fn into_parts(self) -> (Vec<Self::Frame>, u32) {
        (self.frames, self.credits)
    }

    fn stanza(frame: &mut Self::Frame) -> Option<&mut Option<WireEnvelope>> {
        match &mut frame.frame {
            Some(to_manager::Frame::Deliver(deliver)) => Some(&mut deliver.stanza),
            _ => None,
        }
    }

    fn pack(frame: &mut Self::Frame, next: &mut Self::Frame) -> Option<usize> {
        let Some(to_manager::Frame::Deliver(first)) = &mut frame.frame else { return None };
        let Some(to_manager::Frame::Deliver(next)) = &mut next.frame else { return None };
        first.pack(next).map(Message::encoded_len)
    }

    fn unpack_into(mut frame: Self::Frame, frames: &mut Vec<Self::Frame>) {
        let run = match &mut frame.frame {
            Some(to_manager::Frame::Deliver(first)) => first.unpack(),
            _ => Vec::new(),
        };
        frames.push(frame);
        frames.extend(
            run.into_iter().map(|deliver| proto::ToManager { frame: Some(to_manager::Frame::Deliver(deliver)) }),
        );
    }

    fn urgency(frame: &Self::Frame) -> Urgency {
        frame.frame.as_ref().map_or(Urgency::Immediate, to_manager_urgency)
    }
}

impl Batch for proto::ToOwnerBatch {
    type Frame = proto::ToOwner;

    fn new(frames: Vec<Self::Frame>, credits: u32) -> Self {
        Self { frames, credits }
    }

    fn into_parts(self) -> (Vec<Self::Frame>, u32) {
        (self.frames, self.credits)
    }

    fn stanza(frame: &mut Self::Frame) -> Option<&mut Option<WireEnvelope>> {
        match &mut frame.frame {
            Some(to_owner::Frame::Stanza(request)) => Some(&mut request.stanza),
            _ => None,
        }
    }

    fn pack(frame: &mut Self::Frame, next: &mut Self::Frame) -> Option<usize> {
        let Some(to_owner::Frame::Stanza(first)) = &mut frame.frame else { return None };
        let Some(to_owner::Frame::Stanza(next)) = &mut next.frame else { return None };
        first.pack(next).map(Message::encoded_len)
    }

    fn unpack_into(mut frame: Self::Frame, frames: &mut Vec<Self::Frame>) {
        let run = match &mut frame.frame {
            Some(to_owner::Frame::Stanza(first)) => first.unpack(),
            _ => Vec::new(),
        };
        frames.push(frame);
        frames.extend(run.into_iter().map(|request| proto::ToOwner { frame: Some(to_owner::Frame::Stanza(request)) }));
    }

    fn urgency(frame: &Self::Frame) -> Urgency {
        frame.frame.as_ref().map_or(Urgency::Immediate, to_owner_urgency)
    }
}

impl Batch for proto::FromOwnerBatch {
    type Frame = proto::FromOwner;

    fn new(frames: Vec<Self::Frame>, credits: u32) -> Self {
        // Each grant of credits also tells the peer that this side understands runs.
        Self { frames, credits, takes_runs: credits > 0 }
    }

    fn into_parts(self) -> (Vec<Self::Frame>, u32) {
        (self.frames, self.credits)
    }

    fn takes_runs(&self) -> bool {
        self.takes_runs
    }
}

impl Batch for proto::AppendBatch {
    type Frame = proto::NumberedAppend;

    fn new(frames: Vec<Self::Frame>, credits: u32) -> Self {
        Self { frames, credits }
    }

    fn into_parts(self) -> (Vec<Self::Frame>, u32) {
        (self.frames, self.credits)
    }
}

impl Batch for proto::AppendOutcomeBatch {
    type Frame = proto::AppendOutcome;

    fn new(frames: Vec<Self::Frame>, credits: u32) -> Self {
        Self { frames, credits }
    }

    fn into_parts(self) -> (Vec<Self::Frame>, u32) {
        (self.frames, self.credits)
    }
}

fn to_router_urgency(frame: &to_router::Frame) -> Urgency {
    use to_router::{Frame, inbound::Event};
    match frame {
        Frame::Delivered(_) | Frame::Taken(_) => Urgency::Ack,
        Frame::Inbound(to_router::Inbound { event: Some(Event::Stanza(stanza)), .. }) => stanza.urgency(),
        Frame::Inbound(_) | Frame::Ask(_) | Frame::Login(_) | Frame::Bind(_) | Frame::Commit(_) | Frame::State(_) => {
            Urgency::Routine
        }
        _ => Urgency::Immediate,
    }
}

fn to_manager_urgency(frame: &to_manager::Frame) -> Urgency {
    use to_manager::Frame;
    match frame {
        Frame::Accepted(_) => Urgency::Ack,
        Frame::Deliver(to_manager::Deliver { stanza: Some(stanza), .. }) => stanza.urgency().min(Urgency::Delivery),
        Frame::Deliver(_) | Frame::Answered(_) | Frame::Verdict(_) | Frame::Bound(_) => Urgency::Routine,
        _ => Urgency::Immediate,
    }
}

fn to_owner_urgency(frame: &to_owner::Frame) -> Urgency {
    match frame {
        to_owner::Frame::Stanza(to_owner::Stanza { stanza: Some(stanza), .. }) => stanza.urgency(),
        _ => Urgency::Immediate,
    }
}

/// Takes frames from the front of `queue` until their size reaches [`BATCH_BYTES_TARGET`].
pub(super) fn next_batch<B: Batch>(queue: &mut VecDeque<B::Frame>, credits: u32, packs_runs: bool) -> B {
    let mut frames = Vec::with_capacity(queue.len());
    let mut bytes = 0;
    let mut last_fan_out = None;
    while bytes < BATCH_BYTES_TARGET {
        let Some(mut frame) = queue.pop_front() else { break };
        if packs_runs
            && let Some(previous) = frames.last_mut()
            && let Some(packed_bytes) = B::pack(previous, &mut frame)
        {
            bytes += packed_bytes;
            continue;
        }
        if let Some(field) = B::stanza(&mut frame) {
            omit_repeated_fan_out(field, &mut last_fan_out);
        }
        bytes += frame.encoded_len();
        frames.push(frame);
    }
    crate::metrics::record_sent_batch(frames.len(), bytes);
    B::new(frames, credits)
}

/// Empties a frame's stanza field if it repeats the batch's previous fan-out stanza, which [`unpack`] puts back. Any
/// other fan-out stanza becomes `last_fan_out`.
fn omit_repeated_fan_out(field: &mut Option<WireEnvelope>, last_fan_out: &mut Option<WireEnvelope>) {
    let Some(stanza) = field.as_ref() else { return };
    if !stanza.is_fan_out() {
        return;
    }
    let is_repeated = last_fan_out.as_ref().is_some_and(|last| stanza.is_same_allocation(last));
    if is_repeated {
        *field = None;
    } else {
        *last_fan_out = Some(stanza.clone());
    }
}

/// Splits a batch into frames and credits. A stanza that consecutive frames share was sent only once, and is put back
/// into each of them.
pub(super) fn unpack<B: Batch>(batch: B) -> (Vec<B::Frame>, u32) {
    let (mut frames, credits) = batch.into_parts();
    let mut last_fan_out = None;
    for field in frames.iter_mut().filter_map(B::stanza) {
        match field {
            None => field.clone_from(&last_fan_out),
            Some(stanza) if stanza.is_fan_out() => last_fan_out = Some(stanza.clone()),
            Some(_) => {}
        }
    }
    let mut unpacked = Vec::with_capacity(frames.len());
    for frame in frames {
        B::unpack_into(frame, &mut unpacked);
    }
    (unpacked, credits)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use vesta_telemetry::Trace;

    use vesta_xmpp::{Envelope, Jid, MessageType, StanzaType};

    use super::*;
    use crate::attach::ToManager;
    use crate::{ShardId, Term};

    fn frame(bytes: usize) -> proto::ToRouter {
        let mut stanza = Envelope::new(StanzaType::Message(MessageType::Chat));
        stanza.content = vec![b'x'; bytes].into();
        let register = proto::to_router::Register { stanza: Some(stanza.into()), ..Default::default() };
        proto::ToRouter { frame: Some(proto::to_router::Frame::Register(register)) }
    }

    #[test]
    fn batch_exceeds_its_limit_by_at_most_one_frame() {
        let mut queue: VecDeque<_> = [100 * 1024, 100 * 1024, 200 * 1024, 10].into_iter().map(frame).collect();
        let batch: proto::ToRouterBatch = next_batch(&mut queue, 7, false);
        assert_eq!((batch.frames.len(), batch.credits), (3, 7));
        let batch: proto::ToRouterBatch = next_batch(&mut queue, 0, false);
        assert_eq!((batch.frames.len(), queue.len()), (1, 0));
    }

    /// Returns the number of frames on the wire.
    fn assert_round_trip<B: Batch<Frame: Clone + PartialEq> + Message + Default>(
        frames: &[B::Frame],
        packs_runs: bool,
    ) -> usize {
        let bytes = next_batch::<B>(&mut frames.to_vec().into(), 0, packs_runs).encode_to_vec();
        assert!(unpack(B::decode(&*bytes).unwrap()).0 == frames);
        B::decode(&*bytes).unwrap().into_parts().0.len()
    }

    /// A stanza's sender, its recipient, and whether it has `to`.
    type Route = (usize, usize, bool);

    fn wire_frames(routes: &[Route], packs_runs: bool) -> [usize; 2] {
        let jid = |number| Jid::parse(&format!("u{number}@example.com")).unwrap();
        let stanzas =
            [0, 1, 2].map(|it| Arc::new(Envelope::new(StanzaType::Message(MessageType::Headline)).with_from(jid(it))));
        let mut sequences = [0; 3];
        let mut deliveries = Vec::new();
        let mut forwards = Vec::new();
        for (&(from, to, has_to), number) in routes.iter().zip(1..) {
            let stanza =
                if has_to { Arc::new(Envelope::clone(&stanzas[from]).with_to(jid(to))) } else { stanzas[from].clone() };
            let stanza = Some(WireEnvelope::from(stanza));
            let shard = to as u32 % 2 + 1;
            sequences[to] += 1;
            let targets = vec![to_manager::deliver::Target { session: to as u64, epoch: 1, sequence: sequences[to] }];
            let frame = to_manager::Deliver {
                shard,
                term: 7,
                targets,
                stanza: stanza.clone(),
                receipt: number,
                ..Default::default()
            };
            deliveries.push(proto::ToManager { frame: Some(to_manager::Frame::Deliver(frame)) });
            let recipients = Vec::from_iter((!has_to).then(|| jid(to).to_string()));
            let frame = to_owner::Stanza { number, shard, stanza, recipients, term: from as u64, ..Default::default() };
            forwards.push(proto::ToOwner { frame: Some(to_owner::Frame::Stanza(frame)) });
        }
        [
            assert_round_trip::<proto::ToManagerBatch>(&deliveries, packs_runs),
            assert_round_trip::<proto::ToOwnerBatch>(&forwards, packs_runs),
        ]
    }

    #[test]
    fn frames_with_one_stanza_or_one_recipient_form_a_run() {
        for has_to in [false, true] {
            for routes in [[0, 1, 2].map(|it| (it, 0, has_to)), [0, 1, 2].map(|it| (0, it, has_to))] {
                assert_eq!([wire_frames(&routes, true), wire_frames(&routes, false)], [[1, 1], [3, 3]]);
            }
        }
    }

    proptest::proptest! {
        #[test]
        fn runs_unpack_to_the_same_frames(routes in proptest::collection::vec((0..3usize, 0..3usize, proptest::bool::ANY), 0..12)) {
            wire_frames(&routes, true);
        }
    }

    /// A room sends a message to occupants on three shards, with a stanza for a single recipient in between.
    #[test]
    fn consecutive_frames_share_one_copy_of_a_fan_out_stanza() {
        let groupchat = |text: &'static str| {
            let mut stanza = Envelope::new(StanzaType::Message(MessageType::Groupchat));
            stanza.content = text.as_bytes().into();
            Arc::new(stanza)
        };
        let deliver = |shard, stanza: &Arc<Envelope>| {
            let shard = ShardId(shard);
            let targets = Vec::new();
            let stanza = stanza.clone();
            proto::ToManager::from(ToManager::Deliver {
                shard,
                term: Term(1),
                targets,
                stanza,
                receipt_number: 0,
                trace: Trace::NONE,
            })
        };
        let fan_out = groupchat("Thrice the brinded cat hath mew'd");
        let direct = groupchat("Hist!");
        let direct = Arc::new(Envelope::clone(&direct).with_to(Jid::parse("hag@example.com/pda").expect("a JID")));
        let stanzas = [&fan_out, &fan_out, &direct, &fan_out, &groupchat("Thrice")];
        let mut queue: VecDeque<_> = stanzas.iter().zip(0..).map(|(stanza, shard)| deliver(shard, stanza)).collect();
        let batch: proto::ToManagerBatch = next_batch(&mut queue, 0, false);
        let bytes = batch.encode_to_vec();
        assert_eq!(bytes.windows(4).filter(|it| it == b"mew'").count(), 1);
        let batch = proto::ToManagerBatch::decode(&*bytes).expect("a batch");
        let (frames, _) = unpack(batch);
        let decoded: Vec<_> = frames.into_iter().map(|frame| ToManager::try_from(frame).expect("a frame")).collect();
        let decoded = decoded.iter().map(|frame| match frame {
            ToManager::Deliver { stanza, .. } => stanza,
            other => panic!("{other:?}"),
        });
        assert!(decoded.eq(stanzas));
    }
}
