//! The rows of the lifecycle table.
//!
//! A row is a `table`, a `value` key or the prefix of keys, a collection of `items`, a run-time `setting`, a shard's
//! `record`, or a part of a router's `memory`. The values and items of the account itself count as their table.

use std::collections::BTreeSet;

use Event::{DomainDeletion, Erasure, Removal, Rename};

/// The columns in which the search runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    Rename,
    Removal,
    Erasure,
    DomainDeletion,
}

/// The rows that have the address in the scene. Each loses it at every event, unless [`KEPT`] lists it.
const FILLED: &[&str] = &[
    "items pubsub:diary",
    "items pubsub:news",
    "items pubsub:urn:xmpp:mds:displayed:0",
    "items pubsub:urn:xmpp:notification-settings:1",
    "memory roster",
    "memory sessions",
    "record occupant",
    "setting modules.access_lists.allowed",
    "setting modules.access_lists.blocked",
    "setting modules.broadcast.senders",
    "setting modules.contact_addresses.abuse",
    "setting modules.contact_addresses.admin",
    "setting modules.contact_addresses.feedback",
    "setting modules.contact_addresses.sales",
    "setting modules.contact_addresses.security",
    "setting modules.contact_addresses.status",
    "setting modules.contact_addresses.support",
    "setting modules.invitations.administrators",
    "setting modules.muc.administrators",
    "setting modules.muc.creators",
    "setting modules.pubsub.administrators",
    "setting modules.spam_reports.notify",
    "setting rules",
    "table account_activity",
    "table account_data",
    "table account_ids",
    "table account_properties",
    "table account_states",
    "table accounts",
    "table admin_roles",
    "table admin_tokens",
    "table audit_log",
    "table audit_mentions",
    "table catalog_entries",
    "table catalog_suffixes",
    "table collection_items",
    "table credentials",
    "table group_members",
    "table inbox_chats",
    "table inbox_totals",
    "table log_entries",
    "table login_history",
    "table logs",
    "table recovery_emails",
    "table roster_items",
    "table user_index",
    "table user_index_suffixes",
    "table value_mentions",
    "table webhook_deliveries",
    "value archive",
    "value blocklist",
    "value bookmarks:account:",
    "value group:member:",
    "value inbox-reader:",
    "value inbox:chat:",
    "value invitation:",
    "value made-by:",
    "value person:",
    "value privacy-lists:allow:",
    "value privacy-lists:deny:",
    "value pubsub",
    "value pubsub:creator:",
    "value pubsub:member:",
    "value reports",
    "value room",
    "value subscriber:",
];

/// Rows in which the address stays.
struct Kept {
    rows: &'static [&'static str],
    after: &'static [Event],
    #[expect(dead_code, reason = "it is for the reader")]
    reason: &'static str,
}

const KEPT: &[Kept] = &[
    Kept {
        rows: &["value blocklist", "value person:", "value privacy-lists:deny:", "value pubsub:member:"],
        after: &[Removal, Erasure],
        reason: "bans and blocks protect others if the name returns",
    },
    Kept {
        rows: &["setting modules.access_lists.blocked"],
        after: &[Removal, Erasure, DomainDeletion],
        reason: "the operator's block protects another domain if the name returns",
    },
    Kept {
        rows: &["table log_entries", "items pubsub:news"],
        after: &[Removal, DomainDeletion],
        reason: "messages and items are their recipients' data; `next_owner` checks that no heir gets them",
    },
    Kept {
        rows: &["table account_ids"],
        after: &[Removal, DomainDeletion],
        reason: "the id names the author of those messages, and lets a later erasure find them",
    },
    Kept {
        rows: &["table roster_items", "memory roster"],
        after: &[Removal],
        reason: "an item is its owner's note, and has lost its subscription and groups",
    },
    Kept {
        rows: &[
            "value archive",
            "items pubsub:urn:xmpp:mds:displayed:0",
            "items pubsub:urn:xmpp:notification-settings:1",
        ],
        after: &[Removal],
        reason: "other users' preferences and read markers grant nothing",
    },
    Kept {
        rows: &["table account_properties"],
        after: &[Rename, Removal],
        reason: "properties are an administrator's free text, and have no effect",
    },
    Kept {
        rows: &["value reports", "table catalog_entries", "table catalog_suffixes"],
        after: &[Rename, Removal],
        reason: "a spam report records who was reported, and by whom, at that time",
    },
    Kept {
        rows: &["table value_mentions"],
        after: &[Rename, Removal, Erasure],
        reason: "it is the index of the values and properties that stay",
    },
    Kept {
        rows: &["table webhook_deliveries"],
        after: &[Rename, Removal, DomainDeletion],
        reason: "a queued event tells the operator's receiver what has happened",
    },
    Kept {
        rows: &["table audit_log", "table audit_mentions"],
        after: &[Rename, Removal, DomainDeletion],
        reason: "the audit log records what has happened",
    },
    Kept {
        rows: &["value former-names"],
        after: &[Rename],
        reason: "the archive ids that clients know are derived from the old name",
    },
    Kept {
        rows: &["table recent_renames"],
        after: &[Rename],
        reason: "nodes may still buffer login attempts under the old name; the row expires after an hour",
    },
];

/// The rows that the scene does not fill, by the reason. The search still covers them.
const EXCLUDED: &[(&str, &[&str])] = &[
    (
        "it holds no address, or only a hash of one",
        &[
            "table account_counts",
            "table admin_counters",
            "table archive_cutoffs",
            "table archive_maintenance",
            "table backfills",
            "table bridge_reports",
            "table catalog_sizes",
            "table deployment_counters",
            "table deployment_secrets",
            "table fences",
            "table group_changes",
            "table group_sizes",
            "table group_viewers",
            "table idempotency_keys",
            "table login_attempts",
            "table message_holders",
            "table pending_activity",
            "table settings_changes",
            "table offline_messages",
            "table search_words_deletions",
            "table statistics",
            "value address",
            "value all-accounts",
            "value announced",
            "value bookmarks:",
            "value bookmarks:entry:",
            "value bookmarks:version",
            "value blocklist-exceptions",
            "value caps:",
            "value contacted-strangers",
            "value delegated",
            "value devices",
            "value directory",
            "value ended-room-of:",
            "value file:",
            "value group",
            "value group-reference:",
            "value identity:self-registered",
            "value import",
            "value inbox-timeline",
            "value invitation",
            "value mucsub-config-changed",
            "value remote-subscriptions",
            "value peer-queue",
            "value privacy-lists:group:",
            "value push-token-",
            "value renamed-from",
            "value retention-days",
            "value room-defaults",
            "value tokens-revoked",
            "value undated-tokens-revoked",
            "value undelivered-secrets",
            "value until-empty",
            "value upload-due:",
            "value value",
            "value vcard-source",
        ],
    ),
    ("it names a message's author by its id and nickname", &["memory room history", "value subject"]),
    ("its rows are listed as `setting`", &["table runtime_settings"]),
    (
        "it names only rooms or users of other servers",
        &[
            "value former-member:",
            "value group-subscriptions",
            "value inbox:group:",
            "value mucsub-config-changes",
            "value mucsub-left",
            "value mucsub-positions",
            "value position:",
        ],
    ),
    (
        "it is the user's own text, which the server does not interpret",
        &["value last_activity", "value private", "value push", "value vcard"],
    ),
    (
        "its rules for an account are stored under `privacy-lists:allow:` and `privacy-lists:deny:`",
        &["value privacy-lists"],
    ),
    (
        "it is derived from a filled row",
        &[
            "table inbox_domains",
            "table member_suffixes",
            "table search_entries",
            "value ended-room",
            "value ended-subscriptions",
            "value inbox:",
        ],
    ),
    (
        "its key ends in the address, so the engine moves or deletes it like `subscriber:`",
        &["value files-of:", "value former-subscriber:"],
    ),
    (
        "it exists only while a change is in progress",
        &[
            "table cache_invalidations",
            "table pending_erasures",
            "table pending_removals",
            "table pending_renames",
            "value broadcast",
            "value group-change",
        ],
    ),
    (
        "a lock would end the sessions that the scene needs; `administration::rename` moves one",
        &["table account_locks"],
    ),
    (
        "it needs an identity provider, whose accounts cannot be renamed; see `login`",
        &["table directory_state", "table sso_roles", "value identity:"],
    ),
    ("it exists only on Citus workers; see `citus`", &["table inbox_values", "table message_claims"]),
];

/// The filled rows that PostgreSQL does not have.
pub const SQLITE_ONLY: &[&str] = &["table catalog_suffixes", "table user_index_suffixes"];

pub fn filled_rows() -> BTreeSet<&'static str> {
    FILLED.iter().copied().collect()
}

pub fn rows_kept_after(event: Event) -> BTreeSet<&'static str> {
    KEPT.iter().filter(|kept| kept.after.contains(&event)).flat_map(|kept| kept.rows).copied().collect()
}

pub fn all_rows() -> BTreeSet<&'static str> {
    let excluded = EXCLUDED.iter().flat_map(|(_reason, rows)| *rows);
    let kept = KEPT.iter().flat_map(|kept| kept.rows);
    FILLED.iter().chain(kept).chain(excluded).copied().collect()
}

/// The row of a place that the search has found, or the place itself if it has none.
pub fn row_of(place: &str) -> &str {
    let is_row_of_place = |row: &&str| *row == place || (row.ends_with(':') && place.starts_with(row));
    all_rows().into_iter().filter(is_row_of_place).max_by_key(|row| row.len()).unwrap_or(place)
}
