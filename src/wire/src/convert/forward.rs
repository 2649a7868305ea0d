//! Conversions for `forward.proto`: frames between routers. A shard's *owner* is the router that leads it.

use vesta_xmpp::Jid;

use super::{MalformedMessage, jid, required_field, trace};
use crate::forward::{BroadcastPart, FromOwner, IngressId, REQUESTS_PER_DONE_FRAME_MAX, ToOwner};
use crate::proto::{from_owner, to_owner};
use crate::{Epoch, NodeId, Sequence, ShardId, Term, proto};

fn parse_recipients(recipients: &[String]) -> Result<Vec<Jid>, MalformedMessage> {
    recipients.iter().map(|it| jid(it, "stanza.recipients")).collect()
}

impl From<BroadcastPart> for to_owner::BroadcastPart {
    fn from(part: BroadcastPart) -> Self {
        let recipients = part.recipients.iter().map(Jid::to_string).collect();
        Self { shard: part.shard.0, restarts: part.starts_retransmission, recipients }
    }
}

impl TryFrom<to_owner::BroadcastPart> for BroadcastPart {
    type Error = MalformedMessage;

    fn try_from(part: to_owner::BroadcastPart) -> Result<Self, MalformedMessage> {
        let recipients = parse_recipients(&part.recipients)?;
        Ok(Self { shard: ShardId(part.shard), starts_retransmission: part.restarts, recipients })
    }
}

impl From<IngressId> for proto::IngressId {
    fn from(ingress: IngressId) -> Self {
        Self {
            session: Some(ingress.session.into()),
            epoch: ingress.epoch.0,
            sequence: ingress.sequence.0,
            part: ingress.stanza_index,
        }
    }
}

impl TryFrom<proto::IngressId> for IngressId {
    type Error = MalformedMessage;

    fn try_from(ingress: proto::IngressId) -> Result<Self, MalformedMessage> {
        Ok(Self {
            session: required_field(ingress.session, "ingress.session")?,
            epoch: Epoch(ingress.epoch),
            sequence: Sequence(ingress.sequence),
            stanza_index: ingress.part,
        })
    }
}

impl From<ToOwner> for proto::ToOwner {
    fn from(frame: ToOwner) -> Self {
        use to_owner::Frame;
        let frame = match frame {
            ToOwner::Hello { node, version, layout } => Frame::Hello(to_owner::Hello { node: node.0, version, layout }),
            ToOwner::Stanza {
                request_number: number,
                shard,
                ingress,
                starts_retransmission,
                stanza,
                recipients,
                term,
                trace,
                further_parts,
            } => Frame::Stanza(to_owner::Stanza {
                number,
                shard: shard.0,
                ingress: ingress.map(Into::into),
                stanza: Some(stanza.into()),
                restarts: starts_retransmission,
                recipients: recipients.iter().map(Jid::to_string).collect(),
                term: term.0,
                trace: trace::encode(trace),
                further_parts: further_parts.into_iter().map(Into::into).collect(),
                ..Default::default()
            }),
        };
        Self { frame: Some(frame) }
    }
}

impl TryFrom<proto::ToOwner> for ToOwner {
    type Error = MalformedMessage;

    fn try_from(frame: proto::ToOwner) -> Result<Self, MalformedMessage> {
        use to_owner::Frame;
        Ok(match frame.frame.ok_or(MalformedMessage("to_owner.frame"))? {
            Frame::Hello(hello) => {
                ToOwner::Hello { node: NodeId(hello.node), version: hello.version, layout: hello.layout }
            }
            Frame::Stanza(stanza) => ToOwner::Stanza {
                request_number: stanza.number,
                shard: ShardId(stanza.shard),
                ingress: stanza.ingress.map(TryInto::try_into).transpose()?,
                starts_retransmission: stanza.restarts,
                stanza: required_field(stanza.stanza, "stanza.stanza")?,
                recipients: parse_recipients(&stanza.recipients)?,
                term: Term(stanza.term),
                trace: trace::decode(stanza.trace),
                further_parts: stanza.further_parts.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?,
            },
        })
    }
}

impl From<FromOwner> for proto::FromOwner {
    fn from(frame: FromOwner) -> Self {
        use from_owner::Frame;
        let frame = match frame {
            FromOwner::Done { request_numbers } => {
                // On the wire, a range is its first number and the count of the numbers that follow.
                let (first, last) = request_numbers.into_inner();
                let more = u32::try_from(last.saturating_sub(first)).unwrap_or(u32::MAX);
                Frame::Done(from_owner::Done { number: first, more })
            }
            FromOwner::NotLeader { request_number: number, leader } => {
                Frame::NotLeader(from_owner::NotLeader { number, leader: Some(leader.into()) })
            }
            FromOwner::Failed { request_number: number, error } => {
                Frame::Failed(from_owner::Failed { number, error: Some(error.into()) })
            }
        };
        Self { frame: Some(frame) }
    }
}

impl TryFrom<proto::FromOwner> for FromOwner {
    type Error = MalformedMessage;

    fn try_from(frame: proto::FromOwner) -> Result<Self, MalformedMessage> {
        use from_owner::Frame;
        Ok(match frame.frame.ok_or(MalformedMessage("from_owner.frame"))? {
            Frame::Done(from_owner::Done { number, more }) => {
                if more >= REQUESTS_PER_DONE_FRAME_MAX {
                    return Err(MalformedMessage("done.more"));
                }
                let last = number.checked_add(more.into()).ok_or(MalformedMessage("done.more"))?;
                FromOwner::Done { request_numbers: number..=last }
            }
            Frame::NotLeader(refused) => FromOwner::NotLeader {
                request_number: refused.number,
                leader: required_field(refused.leader, "not_leader.leader")?,
            },
            Frame::Failed(failed) => FromOwner::Failed {
                request_number: failed.number,
                error: required_field(failed.error, "failed.error")?,
            },
        })
    }
}
