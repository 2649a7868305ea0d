//! The titles of rooms in notifications. A host's accounts share a cache, so a message to a large group costs one read
//! per router.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use async_lock::OnceCell;
use vesta_engine::DomainKind;
use vesta_engine::hooks::Context;
use vesta_xmpp::{BareJid, Jid};

/// The cache is emptied this often, so a new title appears that much later.
const PERIOD_MS: u64 = 10_000;
const ROOMS_MAX: usize = 10_000;
const TITLE_CHARS_MAX: usize = 100;

#[derive(Default)]
struct Cache {
    /// The number of the period in which the titles were loaded: the time divided by `PERIOD_MS`.
    period: u64,
    titles: HashMap<BareJid, Arc<OnceCell<String>>>,
}

#[derive(Default)]
pub(super) struct RoomTitles(Mutex<Cache>);

impl RoomTitles {
    /// A local room's title, or else its name. `None` for any other conversation.
    pub(super) async fn get(&self, context: &Context<'_>, conversation: Option<&str>) -> Option<String> {
        let room = Jid::from_prepared(conversation?).ok()?.to_bare();
        if context.domain_kind(room.domain()) != Some(DomainKind::Service) {
            return None;
        }
        let name = room.local()?;
        let load = async || {
            let title = crate::xep0045_muc::load_title(context.store(), &room).await.unwrap_or_else(|error| {
                tracing::warn!(%room, %error, "cannot load a room's title for a notification; check the database");
                None
            });
            title.as_deref().unwrap_or(name).chars().take(TITLE_CHARS_MAX).collect()
        };
        let period = context.now().0 / PERIOD_MS;
        let cell = self.cell(&room, period);
        let title = cell.get_or_init(load).await;
        Some(title.clone())
    }

    /// The cell for a room's title, through which concurrent callers share one read. An outdated or full cache is
    /// emptied first.
    fn cell(&self, room: &BareJid, period: u64) -> Arc<OnceCell<String>> {
        let mut cache = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if cache.period != period || cache.titles.len() >= ROOMS_MAX {
            *cache = Cache { period, titles: HashMap::new() };
        }
        cache.titles.entry(room.clone()).or_default().clone()
    }
}
