//! Lists the public rooms for channel search (XEP-0433).

use vesta_engine::StoreError;
use vesta_engine::hooks::Context;
use vesta_xmpp::payload::data_form::Form;
use vesta_xmpp::{BareJid, Element, ns};

use super::room::{DirectoryEntry, ROOM_KEY, RoomConfig};

/// The number of rooms per database query.
const PAGE_SIZE: u32 = 500;

/// A public room.
pub(crate) struct Channel {
    pub(crate) address: BareJid,
    pub(crate) name: String,
    pub(crate) description: String,
    pub(crate) language: String,
    /// Whether anyone can join.
    pub(crate) is_open: bool,
    pub(crate) is_non_anonymous: bool,
}

fn parse_public_room(address: BareJid, value: &[u8], generation: u64) -> Option<Channel> {
    DirectoryEntry::parse(value).filter(|listing| listing.exists_in_generation(generation))?;
    let room = Element::parse(value).ok().filter(|room| room.attribute("locked").is_none())?;
    let config = RoomConfig::default().with_form(&Form::parse(room.child(ns::DATA_FORMS, "x")?).ok()?).ok()?;
    let (is_open, is_non_anonymous) = (!config.is_members_only && !config.has_password, config.is_non_anonymous);
    config.is_public.then_some(Channel {
        address,
        name: config.name,
        description: config.description,
        language: config.language,
        is_open,
        is_non_anonymous,
    })
}

/// Returns the service's public rooms that satisfy `matches`, sorted by address.
pub(crate) async fn find_public_channels(
    context: &Context<'_>,
    matches: impl Fn(&Channel) -> bool,
) -> Result<Vec<Channel>, StoreError> {
    let (mut found, mut after) = (Vec::new(), None);
    loop {
        let page =
            context.store().data_by_account(context.account.jid.domain(), ROOM_KEY, after.as_ref(), PAGE_SIZE).await?;
        after = page.last().filter(|_| page.len() == PAGE_SIZE as usize).map(|(last, _)| last.clone());
        let generation = context.raft_generation();
        let rooms = page.into_iter().filter_map(|(address, value)| parse_public_room(address, &value, generation));
        found.extend(rooms.filter(&matches));
        if after.is_none() {
            return Ok(found);
        }
    }
}
