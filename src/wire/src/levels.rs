//! The [protocol version](crate::attach::PROTOCOL_VERSION) that introduced each feature. Compare it with a link's
//! version, or with the cluster's feature level if all routers must have the feature.

/// New archive ids are opaque.
pub const OPAQUE_IDS: u32 = 6;
/// Modules' per-session state is replicated. Below this version, modules cannot set that state.
pub const SESSION_SLOTS: u32 = 6;
/// Managers trace an account on request.
pub const TRACE_ACCOUNT: u32 = 6;
/// Routers relay requests between managers.
pub const RELAY: u32 = 6;
/// Logins with any credential, and with the details of their streams.
pub const LOGIN: u32 = 6;
/// Managers hold the streams of other servers and components.
pub const PEER_CALLS: u32 = 6;
/// Routers are told of changes to groups of users, and a broadcast can go to a whole domain.
pub const GROUP_SIGNALS: u32 = 7;
/// Rooms can refer to groups.
pub const GROUP_REFERENCES: u32 = 7;
/// A broadcast can be a request to accounts. An older router would skip those that are offline.
pub const SHARED_REQUESTS: u32 = 7;
/// Routers sort and filter sessions, and list online users.
pub const SESSION_QUERIES: u32 = 7;
/// Routers take part in a rename.
pub const RENAME: u32 = 7;
/// Rooms answer `room.join-history`.
pub const JOIN_HISTORY: u32 = 7;
/// Managers send batches of logins. An older router would mistake one for a report.
pub const LOGIN_HISTORY: u32 = 7;
/// Managers accept Kerberos logins. An older router would take a Kerberos login for one with a client certificate,
/// which opens any account.
pub const KERBEROS: u32 = 7;
/// A rollback of the database resets the shards. Below this version, they keep their state.
pub const RESET: u32 = 7;
/// The number of shards can change.
pub const RESHARDING: u32 = 8;
/// Routers can request clients' acks.
pub const ACK_REQUESTS: u32 = 8;
/// Routers work with tables that Citus has distributed.
pub const CITUS: u32 = 8;
/// A broadcast can be a feed message to subscribed accounts.
pub const FEEDS: u32 = 9;
/// One frame carries a broadcast for several shards.
pub const BROADCAST_PARTS: u32 = 10;
/// Rooms know accounts by their permanent ids.
pub const ACCOUNT_IDS: u32 = 10;
/// Routers report the number of occupants of all their rooms.
pub const RECORD_COUNTS: u32 = 10;
/// Routers find stored queues for other servers under their shard's key.
pub const QUEUES_BY_SHARD: u32 = 10;
/// Routers read encrypted secrets.
pub const ENCRYPTION: u32 = 10;
/// Routers maintain the index tables that backfills fill.
pub const INDEX_TABLES: u32 = 10;
/// Routers page a sorted list of users by its sort key, not by an offset.
pub const USER_LIST_CURSORS: u32 = 10;
/// Routers name the rooms whose memory holds an account's unarchived messages.
pub const UNARCHIVED_MESSAGE_QUERIES: u32 = 10;
/// Routers list, start and postpone their jobs on request.
pub const JOBS: u32 = 10;
/// Managers ask for the commit of frames that a router has only processed.
pub const DEFERRED_COMMITS: u32 = 10;
/// An erasure reaches the copies of a session's queue at its manager and in Raft.
pub const QUEUE_ERASURE: u32 = 10;
/// Routers claim accounts on Citus workers, and find inboxes there.
pub const WORKER_CLAIMS: u32 = 10;
/// Routers ask for second factors, and end locks that expire.
pub const SECOND_FACTOR_AND_TIMED_LOCKS: u32 = 10;
/// A back end's token can have scopes.
pub const TOKEN_SCOPES: u32 = 10;
/// A new leader reads the room messages that a hibernating session lacks from the rooms' stores.
pub const CATCH_UP_ON_RESUMPTION: u32 = 10;
/// A new leader continues the backlogs of sessions and peers that are behind.
pub const BACKLOGS: u32 = 11;
/// Routers take the account page's marker out of a vCard.
pub const OWN_PROFILE_EDITS: u32 = 11;
/// A bind carries the account's limit of sessions, and a session may have more than 1,000 recipients of directed
/// presence.
pub const ACCOUNT_LIMITS: u32 = 11;
/// A service names the user behind a stanza, and the recipient's router removes that name.
pub const RELAYED_SENDERS: u32 = 11;
/// Routers suspend domains, and remove the entities of a domain that is being deleted.
pub const SUSPENDED_DOMAINS: u32 = 11;
/// Every router records the accounts in the URIs of its audit entries.
pub const AUDITED_URIS: u32 = 11;
/// Routers renew the leases of all idle Raft groups with one heartbeat.
pub const SHARED_HEARTBEATS: u32 = 11;
/// `meta` records that no number of shards is configured, without resharding.
pub const AUTOMATIC_SHARD_COUNT: u32 = 11;
