//! Tells plug-ins whom a stanza to a room is for.

use std::sync::Weak;

use vesta_engine::admin_requests::NAMESPACE;
use vesta_plugins::hub::Rooms;
use vesta_xmpp::{BareJid, Element, Jid};

use crate::Admin;
use crate::error::optional;

#[derive(Debug)]
pub(super) struct ClusterRooms(pub(super) Weak<Admin>);

#[async_trait::async_trait]
impl Rooms for ClusterRooms {
    async fn real_addresses(&self, room: &BareJid, targets: Vec<Jid>) -> Result<Vec<Jid>, String> {
        let Some(admin) = self.0.upgrade().filter(|admin| admin.check_room(room).is_ok()) else {
            return Ok(Vec::new());
        };
        let items = Vec::from_iter(targets.iter().map(|jid| Element::new(NAMESPACE, "item").with("jid", jid.as_str())));
        let answer = admin.ask(room, false, Element::new(NAMESPACE, "real-addresses").with_children(items)).await;
        let answer = optional(answer).map_err(|_| "The room is unavailable. Try again later.")?;
        Ok(answer.iter().flat_map(Element::children).filter_map(|it| Jid::parse(it.attribute("jid")?).ok()).collect())
    }
}
