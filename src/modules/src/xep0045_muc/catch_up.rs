//! Delivers the archived messages that an occupant has missed, on the occupant's own shard.
//!
//! The room has sent this session a message before the gap and one after it, so the session may read those in between.

use vesta_engine::hooks::Context;
use vesta_engine::message_store::{StoredId, StoredQuery};
use vesta_engine::{SessionKey, StoreError};
use vesta_xmpp::Envelope;
use vesta_xmpp::stanza_error::Condition;

use super::messages::{ARCHIVE_QUERY, without_muc_user};

/// The most messages and bytes that fill one gap. After a larger gap the occupant is removed, so that its client rejoins.
const GAP_MESSAGES_MAX: usize = 1_500;
const GAP_BYTES_MAX: usize = 2 << 20;
const PAGE_MESSAGES: u32 = 100;

pub(super) async fn fill_gap(
    context: &Context<'_>,
    session: SessionKey,
    after: StoredId,
    next: &Envelope,
) -> Result<(), StoreError> {
    let Some(room) = next.sender_bare_jid() else { return Ok(()) };
    let ids = context.load_archive_ids().await?;
    let before = Some(StoredId(next.stored_id()));
    let mut query = StoredQuery { after: Some(after), before, limit: PAGE_MESSAGES, ..ARCHIVE_QUERY };
    let (mut count, mut bytes) = (0, 0);
    while count < GAP_MESSAGES_MAX && bytes < GAP_BYTES_MAX {
        let page = context.store().log_page(&room, &query).await?;
        for stored in &page {
            if bytes >= GAP_BYTES_MAX {
                break;
            }
            (count, bytes, query.after) = (count + 1, bytes + stored.stanza.len(), Some(stored.id));
            let message = stored.parse_with_size_limit(&room, ids, context.limits()).and_then(without_muc_user);
            if let Some(mut message) = message.filter(|it| context.may_receive(it)) {
                stored.id.add_delay_stamp(&mut message, &context.account.jid, None);
                context.deliver(session, Envelope { to: None, ..message });
                context.count_event("muc", "caught_up", 1);
            }
        }
        if page.len() < PAGE_MESSAGES as usize && bytes < GAP_BYTES_MAX {
            return Ok(());
        }
    }
    context.count_event("muc", "catch_up_truncated", 1);
    next.error(&Condition::RecipientUnavailable.into()).into_iter().for_each(|error| context.respond(error));
    Ok(())
}
