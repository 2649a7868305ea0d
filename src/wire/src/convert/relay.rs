//! Conversions for `Relay` in `attach.proto`: messages between connection managers.

use super::MalformedMessage;
use crate::attach::{Relay, RelayKind};
use crate::proto::{self, relay::Kind};

impl From<Relay> for proto::Relay {
    fn from(Relay { peer_incarnation: peer, id, kind, payload }: Relay) -> Self {
        let kind = match kind {
            RelayKind::Request => Kind::Request,
            RelayKind::Response => Kind::Response,
            RelayKind::Probe => Kind::Probe,
            RelayKind::Unreachable => Kind::Unreachable,
        };
        Self { peer, id, kind: kind.into(), payload }
    }
}

impl TryFrom<proto::Relay> for Relay {
    type Error = MalformedMessage;

    fn try_from(relay: proto::Relay) -> Result<Self, MalformedMessage> {
        let kind = match relay.kind() {
            Kind::Request => RelayKind::Request,
            Kind::Response => RelayKind::Response,
            Kind::Probe => RelayKind::Probe,
            Kind::Unreachable => RelayKind::Unreachable,
            Kind::Unspecified => return Err(MalformedMessage("relay.kind")),
        };
        Ok(Self { peer_incarnation: relay.peer, id: relay.id, kind, payload: relay.payload })
    }
}
