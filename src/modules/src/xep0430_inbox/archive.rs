//! Reads a conversation's archived messages when its `Timeline`, which knows only the newest ones, is not enough: to
//! find the last message to show, and to find the message that a read marker names. Each read has a fixed limit.

use vesta_engine::StoreError;
use vesta_engine::archive_ids::ArchiveIds;
use vesta_engine::hooks::Context;
use vesta_engine::message_store::{StoredId, StoredMessage, StoredQuery, View};
use vesta_xmpp::{BareJid, Element, Envelope, Jid, ns};

use super::chats::is_own;
use super::message::{Kind, Summary, hash};
use super::timeline::{Position, Timeline};

/// How many messages the search for a read marker's message reads from each end of the unread ones.
pub(super) const SEARCH_MESSAGES_MAX: u32 = 1_000;
const SEARCH_PAGE_SIZE: u32 = 50;
/// How many of the newest messages are searched for a replacement of a deleted last message.
const REPLACEMENT_MESSAGES_MAX: u32 = 16;

/// The defaults for a query of an archive.
pub(super) const QUERY: StoredQuery =
    StoredQuery { view: View::Archived, peer: None, after: None, before: None, ids: None, limit: 1, backwards: false };

/// A conversation's address, which also says whose archive has its messages.
#[derive(Clone, Debug)]
pub(super) enum Conversation {
    /// The messages are in the account's archive.
    Chat(Jid),
    /// The messages are in the room's archive.
    Group(BareJid),
}

impl Conversation {
    pub(super) fn as_str(&self) -> &str {
        match self {
            Self::Chat(peer) => peer.as_str(),
            Self::Group(room) => room.as_str(),
        }
    }

    pub(super) fn archive_owner<'a>(&'a self, context: &'a Context<'_>) -> &'a BareJid {
        match self {
            Self::Chat(_) => &context.account.jid,
            Self::Group(room) => room,
        }
    }

    /// The id that clients see. The account's former names must be loaded.
    pub(super) fn format_id(&self, context: &Context<'_>, ids: ArchiveIds, id: StoredId) -> String {
        match self {
            Self::Chat(_) => context.format_archive_id(ids, id),
            Self::Group(room) => ids.format(room, id),
        }
    }

    /// A message as the account may see it. A room's message never shows its sender's real JID.
    pub(super) fn parse(&self, context: &Context<'_>, ids: ArchiveIds, message: &StoredMessage) -> Option<Envelope> {
        let Self::Group(room) = self else { return context.parse_stored_message(ids, message) };
        let mut stanza = message.parse_with_size_limit(room, ids, context.limits())?;
        stanza.remove_children(|namespace, name| (namespace, name) == (ns::MUC_USER, "x")).ok()?;
        Some(stanza)
    }

    /// Whether a room's message is from an occupant whom the account blocks.
    pub(super) fn is_blocked(&self, context: &Context<'_>, message: &StoredMessage) -> bool {
        matches!(self, Self::Group(_))
            && Envelope::read_standalone(&message.stanza).is_ok_and(|it| !context.may_receive(&it))
    }

    /// Runs a query on this conversation's archived messages.
    pub(super) async fn read(
        &self,
        context: &Context<'_>,
        query: StoredQuery,
    ) -> Result<Vec<StoredMessage>, StoreError> {
        let peer = if let Self::Chat(peer) = self { Some(peer.clone()) } else { None };
        context.store().log_page(self.archive_owner(context), &StoredQuery { peer, ..query }).await
    }

    /// Finds the message to show by reading the archive. This is needed if the message that the timeline names is
    /// deleted or blocked, or if the conversation's messages were archived before the inbox was enabled.
    pub(super) async fn find_last(
        &self,
        context: &Context<'_>,
        cutoff: StoredId,
    ) -> Result<Option<StoredMessage>, StoreError> {
        // The message with the id `cutoff` has not expired, and `after` is exclusive.
        let after = cutoff.0.checked_sub(1).map(StoredId);
        let query = StoredQuery { after, limit: REPLACEMENT_MESSAGES_MAX, backwards: true, ..QUERY };
        let messages = self.read(context, query).await?;
        // Replaying the messages in a temporary timeline applies their corrections and retractions.
        let mut timeline = Timeline::default();
        for message in messages.iter().filter(|it| !self.is_blocked(context, it)) {
            let Some(summary) = summarize(message) else { continue };
            // In a one-to-one conversation, the author is 1 for the account and 0 for its peer.
            let author = match self {
                Self::Chat(_) => Envelope::read_standalone(&message.stanza).is_ok_and(|it| is_own(context, &it)).into(),
                Self::Group(_) => summary.occupant,
            };
            timeline.record(message.id, author, &summary);
        }
        Ok(messages.into_iter().find(|message| message.id == timeline.shown))
    }

    /// The position of the message with this `id` attribute, origin id or stanza id. `None` if it is not found after
    /// `read`.
    pub(super) async fn find_position(
        &self,
        context: &mut Context<'_>,
        timeline: &Timeline,
        read: Position,
        id: &str,
    ) -> Result<Option<Position>, StoreError> {
        context.load_former_names().await?;
        let ids = context.load_archive_ids().await?;
        let read = timeline.clamp(read);
        let archive_id = match self {
            Self::Chat(_) => context.parse_archive_id(ids, id),
            Self::Group(room) => ids.parse(room, id),
        };
        // An `id` attribute such as "12" also parses as a plain archive id. So the text counts as an archive id only
        // if that id lies within the timeline.
        let archive_id = archive_id.filter(|it| (timeline.first..=timeline.newest).contains(it));
        let known = match archive_id {
            Some(id) if id <= read.id => return Ok(None),
            Some(id) => timeline.position_of_id(id),
            None => timeline.position_of_hash(hash(id)),
        };
        if known.is_some() {
            return Ok(known);
        }
        context.wait_for_writes().await?;
        Search { conversation: self, read, end: timeline.end(), archive_id, id_hash: hash(id) }.run(context).await
    }
}

fn summarize(message: &StoredMessage) -> Option<Summary> {
    Element::parse(&message.stanza).ok().as_ref().map(Summary::of)
}

/// A search for a marker's message among the unread ones.
struct Search<'a> {
    conversation: &'a Conversation,
    read: Position,
    /// The end of the timeline. The unread messages lie between `read` and this position.
    end: Position,
    archive_id: Option<StoredId>,
    id_hash: u64,
}

/// The direction of one scan, and the most messages that it reads.
struct Pass {
    backwards: bool,
    limit: u32,
}

impl Search<'_> {
    /// Searches in up to three passes: the first page, then backwards from the end, then forwards from the start. The
    /// first page comes first because a user often reads a long backlog from its start. The backward pass comes next
    /// because its count stays exact after old messages have expired.
    async fn run(&self, context: &Context<'_>) -> Result<Option<Position>, StoreError> {
        let unread = self.end.count.saturating_sub(self.read.count);
        let first_page = Pass { backwards: false, limit: SEARCH_PAGE_SIZE };
        let from_end = Pass { backwards: true, limit: SEARCH_MESSAGES_MAX };
        let from_start = Pass { backwards: false, limit: SEARCH_MESSAGES_MAX };
        if unread > u64::from(SEARCH_PAGE_SIZE)
            && let Some(position) = self.scan(context, first_page).await?
        {
            return Ok(Some(position));
        }
        if let Some(position) = self.scan(context, from_end).await? {
            return Ok(Some(position));
        }
        if unread > u64::from(SEARCH_MESSAGES_MAX) { self.scan(context, from_start).await } else { Ok(None) }
    }

    /// Reads the unread messages from one end, page by page, until it finds the marker's message. The position's count
    /// follows from the number of instant messages that the scan has passed.
    async fn scan(&self, context: &Context<'_>, pass: Pass) -> Result<Option<Position>, StoreError> {
        let Pass { backwards, limit } = pass;
        let after = Some(self.read.id);
        let before = Some(StoredId(self.end.id.0.saturating_add(1)));
        let mut query = StoredQuery { after, before, backwards, limit: SEARCH_PAGE_SIZE, ..QUERY };
        let mut passed = 0;
        for _ in 0..limit / SEARCH_PAGE_SIZE {
            let mut page = self.conversation.read(context, query.clone()).await?;
            if backwards {
                page.reverse();
            }
            for message in &page {
                if backwards {
                    query.before = Some(message.id);
                } else {
                    query.after = Some(message.id);
                }
                let Some(summary) = summarize(message) else { continue };
                // Only instant messages count as unread.
                let weight = u64::from(summary.kind == Kind::Instant);
                if self.archive_id == Some(message.id) || summary.id_hashes.contains(&self.id_hash) {
                    let count = if backwards {
                        self.end.count.saturating_sub(passed)
                    } else {
                        self.end.count.min(self.read.count + passed + weight)
                    };
                    return Ok(Some(Position { id: message.id, count }));
                }
                passed += weight;
            }
            if page.len() < SEARCH_PAGE_SIZE as usize {
                break;
            }
        }
        Ok(None)
    }
}
