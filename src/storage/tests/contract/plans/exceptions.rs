//! What the plan test accepts, and why.

/// Tables that may be scanned, and what they have one row for. Every other table counts as large.
pub const SMALL_TABLES: &[(&str, &str)] = &[
    ("admin_roles", "an administrator"),
    ("archive_cutoffs", "a domain"),
    ("archive_maintenance", "the deployment"),
    ("backfills", "a backfill in the code"),
    ("bridge_reports", "a bridge"),
    ("cache_invalidations", "one of the last 100 steps of the cache epoch"),
    ("catalog_sizes", "a service and concurrent writer"),
    ("deployment_counters", "a counter in the code"),
    ("deployment_secrets", "a secret in the code or a certificate"),
    ("directory_state", "a domain"),
    ("fences", "a shard"),
    ("pending_erasures", "an erasure in progress"),
    ("pending_renames", "a rename in progress"),
    ("runtime_settings", "a setting or a ban, all of which each node keeps in memory"),
    ("settings_changes", "one of the last 100 changes of the settings"),
    ("sso_roles", "an administrator"),
];

/// Files whose SQL is not planned, and why.
pub const UNPLANNED_FILES: &[(&str, &str)] = &[
    ("import-export/src/openfire/", "reads all of another server's database"),
    ("storage/src/tools/backup/", "copies whole tables"),
    ("storage/src/tools/citus_setup/", "distributes whole tables"),
    ("storage/src/tools/copy.rs", "copies whole tables"),
    ("storage/src/database/migrations/", "changes the schema"),
    ("storage/src/statements/citus/location.rs", "needs the catalog of Citus"),
    ("storage/src/writes/citus_lanes/", "is assembled only on Citus, and names each owner by value"),
    ("storage/src/store/partitions/sample.rs", "reads a fixed number of random pages"),
];

/// Assembled statements that the workload cannot make a store send, written out.
pub const UNSENT_STATEMENTS: &[&str] = &[
    "WITH rows (account, key) AS (SELECT unnest($1::text[]), unnest($2::text[])) \
     UPDATE account_data SET value = value WHERE (account, key) IN (SELECT account, key FROM rows)",
    "SELECT DISTINCT CAST(owner AS BIGINT) AS owner FROM log_entries WHERE waiting AND owner IN ($1, $2)",
    // This is sent only on a large site.
    "WITH rows (name, address, method, outcome, attempts, last_at, was_delayed, generation) AS (SELECT $1::text, '', '', '', 1, 1, 0, 0) \
     INSERT INTO login_attempts (owner, address, method, outcome, attempts, last_at, was_delayed, generation) \
     SELECT number, address, method, outcome, attempts, last_at, was_delayed, generation FROM rows, \
     LATERAL (SELECT number FROM logs WHERE account = name LIMIT 1) l \
     WHERE (SELECT created_at FROM accounts WHERE account = name) <= last_at",
    // These are sent only on Citus.
    "WITH rows (owner) AS (SELECT unnest($1::bigint[])) \
     SELECT account, owner FROM rows, LATERAL (SELECT account FROM logs WHERE number = owner OFFSET 0) l WHERE account IS NOT NULL",
    "WITH rows (number) AS (SELECT unnest($1::bigint[])) \
     SELECT rows.*, (SELECT account FROM logs l WHERE l.number = rows.number) AS account FROM rows",
    "WITH rows AS (SELECT 1, 1, 1, 1) INSERT INTO message_holders AS m (owner, digest, first_id, last_id) SELECT * FROM rows ON CONFLICT DO NOTHING",
    "WITH rows AS (SELECT 1, 1, 1, '', $1::bytea, $1, TRUE, TRUE, $1) \
     INSERT INTO log_entries (owner, id, peer_hash, peer, ingress, origin, archived, waiting, stanza) SELECT * FROM rows ON CONFLICT DO NOTHING",
    // From the function `archive_copy_step`.
    "SELECT split_part(account, '@', -1), number FROM logs \
     WHERE (split_part(account, '@', -1), number) >= ($1, $2) ORDER BY 1, 2 LIMIT 1",
];

/// The lookups of triggers, and those in small tables, that have an index of their own.
pub const TRIGGER_LOOKUPS: &[&str] = &[
    "SELECT entity FROM group_members WHERE account = $1 AND length(entity) > 0",
    "SELECT scope FROM runtime_settings WHERE changed_at = $1",
];

/// Indexes with a condition that has only one bound, but selects few rows: the expired ones, or those of a rare kind.
pub const TAIL_INDEXES: &[(&str, &str)] = &[
    ("admin_counters_by_expiry", "until < $1"),
    ("admin_tokens_by_expiry", "expires_at < $1"),
    ("admin_tokens_by_parent", "parent IS NOT NULL"),
    ("admin_tokens_for_api", "kind = 'api'"),
    ("group_changes_in_order", "change_id >= $2"),
    ("message_holders_of_rooms", "last_id >= $1"),
    ("catalog_stale", "change_id <> 0"),
    ("login_history_by_hour", "hour <= $1"),
    ("pending_activity_by_time", "due_at <= $"),
    ("recent_renames_by_time", "renamed_at "),
];

/// Indexes that only the routers of earlier releases need.
pub const RETAINED_INDEXES: &[&str] = &["account_activity_by_time", "accounts_by_creation"];

/// The first parameters' types for the statements that contain a text, where PostgreSQL cannot infer them.
pub const PARAMETER_TYPES: &[(&str, &str)] = &[
    ("WITH hosts (host)", "(text, bigint)"),
    ("AS cursor_key", "(text, text, text, text, text, text, bigint, text, bigint, text, text, bigint)"),
    ("LIMIT $10 + 0", "(text, text, text, text, text, text, text, text, bigint, bigint)"),
    ("UPDATE collection_items SET value = $1 ||", "(bytea, bytea)"),
    ("INSERT INTO audit_log", "(bigint)"),
];

/// Statements that contain `sql` may scan `table`.
pub struct AcceptedScan {
    pub table: &'static str,
    pub sql: &'static str,
    pub reason: &'static str,
}

const fn scan(table: &'static str, sql: &'static str, reason: &'static str) -> AcceptedScan {
    AcceptedScan { table, sql, reason }
}

pub const ACCEPTED_SCANS: &[AcceptedScan] = &[
    scan("account_data", "LIKE '%@shared-state.%'", "only the few shared values have this key"),
    scan("account_ids", "MAX(o.succeeded_at)", "an import reads the names of removed accounts once, page by page"),
    scan("audit_log", "SET input = replace(input", "hides a secret once, when encryption is turned on"),
    scan(
        "account_data",
        "WHERE key = $1 AND value <= $2",
        "only accounts with a timed lock have the key, until it ends",
    ),
    scan("account_data", "WHERE key = $1 AND value = $2", "an import removes the markers that it has written"),
    scan("account_data", "WHERE key = 'lock-until' AND account IN", "only accounts with a timed lock have the key"),
    scan("account_data", "d WHERE key = $2 AND substr(account", "the key names one user, group or device"),
    scan("account_data", "AS due FROM account_data WHERE key = $1", "the key names the few entities that are due"),
    scan("account_data", "SELECT key AS term", "each key names one member"),
    scan("account_data", "SELECT domain = $1 AND created_at < $2", "a released method that only extensions call"),
    scan("account_data", "WHERE d.key = $1 ORDER BY d.account", "returns all groups or rooms that have the key"),
    scan("accounts", "AS found FROM accounts a WHERE", "returns a row for each entity of a service"),
    scan("accounts", "SELECT p.account, p.properties", "returns a row for each entity of a service"),
    scan("admin_tokens", "DELETE FROM admin_tokens WHERE domain", "once per removed domain"),
    scan("admin_tokens", "DELETE FROM admin_tokens WHERE kind = 'setup'", "once per start of a router"),
    scan("idempotency_keys", "WITH RECURSIVE found (due)", "each step reads one entry of an index, for one domain"),
    scan("user_index", "WITH RECURSIVE found (due)", "each step reads one entry of an index, for one domain"),
    scan("audit_log", "substr(command, 1, length($2))", "an administrator searches for substrings and counts them"),
    scan("group_changes", "DELETE FROM group_changes", "once per removed domain"),
    scan("inbox_values", "FROM inbox_values WHERE key = $1", "the key names one user"),
    scan("log_entries", "AS survivor FROM", "the id selects whole partitions, so the limit ends the scan"),
    scan("statistics", "AND day >= $2", "reads only the requested days"),
    scan("statistics", "AND value = 1", "once per erasure, on at most 100 client names a day"),
    scan("user_index", "email LIKE '%@%'", "a command copies all of a domain's addresses, in pages"),
];
