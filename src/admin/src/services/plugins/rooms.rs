//! Resolves the recipients of a room stanza to their real JIDs, for plug-ins.

use std::sync::Weak;

use vesta_modules::xep0045_muc::administration::real_addresses;
use vesta_plugins::hub::OccupantResolver;
use vesta_xmpp::{BareJid, Jid};

use crate::state::Admin;

#[derive(Debug)]
pub(super) struct ClusterRooms(pub(super) Weak<Admin>);

#[async_trait::async_trait]
impl OccupantResolver for ClusterRooms {
    async fn real_addresses(&self, room: &BareJid, targets: Vec<Jid>) -> Result<Vec<Jid>, String> {
        let Some(admin) = self.0.upgrade() else { return Ok(Vec::new()) };
        real_addresses(&admin.unrestricted_module_call(), room, &targets)
            .await
            .map_err(|_| "The room is unavailable. Try again later.".into())
    }
}
