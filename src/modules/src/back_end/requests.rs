//! The request that runs a step of a submission on a shard.

use vesta_engine::shard_request::ShardRequest;
use vesta_engine::submission::{Step, parse_refusal};
use vesta_management::CommandContext;
use vesta_management::coded::Result;
use vesta_xmpp::{BareJid, Element, Envelope, StanzaError};

pub(super) struct RunStep<'a>(pub(super) Step, pub(super) &'a Envelope);

impl ShardRequest for RunStep<'_> {
    type Response = Element;

    fn to_iq(&self) -> (bool, Element) {
        (true, self.0.request(self.1))
    }
}

impl RunStep<'_> {
    /// Runs the step on the shard of `owner`, and returns the error if the message bounces.
    pub(super) async fn send(self, call: &CommandContext, owner: &BareJid) -> Result<Option<StanzaError>> {
        Ok(parse_refusal(&call.request(owner, self).await?))
    }
}
