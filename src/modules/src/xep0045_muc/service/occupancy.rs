//! Tells a command where an account's sessions have sent directed presence, which includes the rooms that they have
//! joined.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Hooks, IqAnswer, IqHandler, IqRequest};
use vesta_engine::shard_request::Encoded;

use crate::xep0045_muc::requests::{DIRECTED_PRESENCE_NAMESPACE, RealAddresses};

pub(super) fn register(hooks: &mut Hooks) {
    hooks.admin(DIRECTED_PRESENCE_NAMESPACE, Arc::new(DirectedPresence));
}

struct DirectedPresence;

#[async_trait]
impl IqHandler for DirectedPresence {
    async fn answer(&self, context: &mut Context<'_>, _: &IqRequest<'_>) -> IqAnswer {
        let targets = BTreeSet::from_iter(context.sessions().iter().flat_map(|it| &it.directed).cloned());
        Ok(Some(RealAddresses { addresses: Vec::from_iter(targets) }.encode()))
    }
}
