//! Conversions for `Relay` in `attach.proto`: messages between connection managers.

use super::Malformed;
use crate::attach::{Relay, RelayKind};
use crate::proto::{self, relay::Kind};

impl From<Relay> for proto::Relay {
    fn from(Relay { peer, id, kind, payload }: Relay) -> Self {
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
    type Error = Malformed;

    fn try_from(relay: proto::Relay) -> Result<Self, Malformed> {
        let kind = match relay.kind() {
            Kind::Request => RelayKind::Request,
            Kind::Response => RelayKind::Response,
            Kind::Probe => RelayKind::Probe,
            Kind::Unreachable => RelayKind::Unreachable,
            Kind::Unspecified => return Err(Malformed("relay.kind")),
        };
        Ok(Self { peer: relay.peer, id: relay.id, kind, payload: relay.payload })
    }
}
