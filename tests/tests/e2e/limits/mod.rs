//! Tests the configurable limits and those in the table of `docs/limits.md` (guarantee P7). Just past each limit, the
//! server must give the documented refusal, stay under a memory cap, and keep serving another user's round trips.
//!
//! | file | limits |
//! |---|---|
//! | `stanzas` | limits that a client reaches with stanzas |
//! | `connections` | limits of streams and of the web listener |
//! | `outboxes` | limits on unacknowledged stanzas |

mod connections;
mod outboxes;
mod stanzas;

use std::cell::Cell;
use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures_util::FutureExt;
use vesta_tests::deployment::{DOMAIN, Options, SingleServer, free_address};
use vesta_tests::player::TestClient;
use vesta_tests::process::run_vesta;

const LIMITS_PAGE: &str = include_str!("../../../../docs/limits.md");
const MEMORY_BYTES_MAX: u64 = 160 << 20;

/// The configurable limits that this module exceeds, each with its refusal.
const CONFIGURABLE_LIMITS: &[(&str, &str)] = &[
    ("`limits.stanza_before_login`", "policy-violation"),
    ("`limits.stanza`", "policy-violation"),
    ("`limits.roster_items`", "policy-violation"),
    ("`modules.offline.messages_max`", "service-unavailable"),
    ("`modules.private.bytes_max`", "policy-violation"),
    ("`modules.private.elements_max`", "policy-violation"),
    ("`modules.vcard.bytes_max`", "policy-violation"),
    ("`modules.blocking.items_max`", "policy-violation"),
    ("`modules.archive.preferences_max`", "policy-violation"),
    ("`modules.invitations.open_max`", "policy-violation"),
    ("`modules.pep.limits.nodes_per_account`", "max-nodes-exceeded"),
    ("`modules.pep.limits.items_max`", "node-full"),
    ("`modules.pep.limits.item_bytes_max`", "payload-too-big"),
    ("`modules.pep.limits.bytes_max`", "policy-violation"),
    ("`modules.pep.limits.subscribers_max`", "too-many-subscriptions"),
    ("`modules.pubsub.nodes_max`", "max-nodes-exceeded"),
    ("`modules.pubsub.subscriptions_per_account`", "too-many-subscriptions"),
    ("`modules.pubsub.limits.nodes_per_account`", "max-nodes-exceeded"),
    ("`modules.pubsub.limits.items_max`", "max_items"),
    ("`modules.pubsub.limits.item_bytes_max`", "payload-too-big"),
    ("`modules.pubsub.limits.bytes_max`", "policy-violation"),
    ("`modules.pubsub.limits.subscribers_max`", "too-many-subscriptions"),
    ("`modules.muc.limits.rooms_per_account`", "not-allowed"),
    ("`modules.muc.limits.messages_per_minute`", "policy-violation"),
    ("`modules.muc.limits.presences_per_minute`", "policy-violation"),
    ("`modules.muc.limits.requests_per_minute`", "policy-violation"),
    ("`modules.upload.file_bytes_max`", "file-too-large"),
    ("`modules.upload.account_bytes_max`", "resource-constraint"),
    ("`federation.queue_messages`", "resource-constraint"),
    ("`federation.queue_size`", "resource-constraint"),
];

/// Limits that other tests cover, each with that test's name. They affect the whole process, take long to reach or
/// cause no refusal.
const LIMITS_TESTED_ELSEWHERE: &[(&str, &str)] = &[
    ("`modules.inbox.conversations_max`", "strangers_displace_only_each_other"),
    ("`modules.inbox.strangers_max`", "strangers_displace_only_each_other"),
    ("a page of an inbox", "inbox_page_is_limited_in_bytes"),
    ("past visitors' read positions", "room_keeps_a_limited_number_of_visitors_positions"),
    ("retractions that lower an unread count", "retracted_messages_leave_the_unread_count"),
    ("group messages that wait to be pushed", "full_watcher_queue_drops_neither_pushes_nor_messages"),
    ("joined rooms in an inbox", "joined_rooms_in_an_inbox_are_limited"),
    ("the search for a read marker's message", "search_for_an_unknown_marker_is_bounded"),
    ("`modules.mucsub.subscribers_per_room`", "subscribers_per_room_are_limited"),
    ("`modules.mucsub.subscriptions_per_account`", "subscriptions_per_account_are_limited"),
    ("`rebalancing.sessions_per_second`", "hundred_thousand_sessions_spread_at_the_configured_rate"),
    (
        "forms of the [pages for users](operators/accounts/account-pages.md#protection)",
        "account_pages_refuse_requests_past_their_limits",
    ),
    ("a search for conversations", "search_past_the_scan_limit_can_be_continued"),
    ("a search of the audit log's sentences", "conversations_are_found_and_audited_in_a_cluster"),
    ("log lines in the console", "log_buffers_are_bounded"),
    ("an uploaded certificate", "unusable_or_oversized_certificate_is_refused"),
    ("room services added at run time", "room_service_past_the_limit_is_refused"),
    (
        "stored [system properties](operators/administration/openfire-api.md#system-properties)",
        "oversized_property_is_refused",
    ),
    (
        "room messages for a [hibernating session](operators/features/mobile.md#sleeping-phones)",
        "hibernating_session_holds_few_room_messages",
    ),
    ("a response to a request", "large_iq_result_is_delivered"),
    (
        "a roster with its [shared groups](operators/accounts/groups.md#cost-and-limits)",
        "oversized_roster_is_refused_with_its_cause",
    ),
    ("a group's members", "adding_unknown_accounts_or_too_many_members_fails"),
    ("[shared bookmarks](operators/features/bookmarks.md)", "bookmark_past_the_size_limit_is_refused"),
    ("`modules.mucsub.offline_messages_max`", "only_the_newest_missed_group_messages_are_delivered"),
    ("a room's groups", "group_past_the_limit_is_refused"),
    ("a [search for users](operators/accounts/accounts.md#find-users)", "users_are_searched_and_sorted_on_sqlite"),
    ("a client's user search", "search_stops_after_too_many_false_candidates"),
    ("the console's search box", "global_search_and_bulk_actions_are_bounded"),
    ("selected rows in the console", "global_search_and_bulk_actions_are_bounded"),
    ("a name or email address in the list of users", "profile_is_saved_whole_or_not_at_all"),
    (
        "the [login history](operators/accounts/logins.md)",
        "login_history_is_bounded_and_follows_its_account_in_a_cluster",
    ),
    ("login attempts that wait to be stored", "flood_of_failed_logins_is_coalesced_and_leaves_room_for_successes"),
    ("a page of a list", "page_is_limited_by_serialized_item_size"),
    ("a room's messages of more than 4 KiB", "large_message_burst_is_limited_across_accounts"),
    ("push notifications", "burst_limit_keeps_calls_the_last_badge_and_each_conversations_last_message"),
    ("`modules.push.registrations_max`", "registration_over_the_limit_replaces_the_oldest"),
    ("`federation.stanzas_per_second`", "peer_over_its_rate_limit_is_throttled"),
    ("`limits.connections`", "total_connection_limit_applies_across_addresses"),
    ("`limits.memory`", "f22_low_memory_refuses_new_logins_and_keeps_existing_sessions"),
    ("`limits.concurrent_logins`", "stalled_handshake_over_its_quota"),
    ("`limits.logins_per_second`", "new_logins_are_rate_limited"),
    ("`limits.login_stanzas`", "costlier_logins_get_less_concurrency"),
    ("`storage.cache_size`", "least_recently_used_account_is_evicted_at_the_byte_limit"),
    ("`limits.login_queue_timeout`", "f21_login_that_cannot_be_admitted_in_time_is_told_to_retry_later"),
    ("`limits.connections_per_address`", "connection_over_the_per_address_limit_is_closed_silently"),
    ("`limits.connections_per_second`", "new_connections_are_rate_limited"),
    ("`limits.handshake_timeout`", "t8_stalled_handshakes_do_not_block_other_logins"),
    ("`limits.login_timeout`", "t10_slowloris_client_is_disconnected_and_others_are_served"),
    ("`limits.login_attempts`", "t11_login_attempts_per_stream_are_limited"),
    ("`limits.failed_logins`", "t11_repeated_login_failures_ban_the_address_temporarily"),
    ("`limits.registrations_per_hour`", "registrations_are_limited_per_address"),
    ("a stored message", "a_stored_message_that_is_too_large"),
    ("`limits.stanzas_per_second`", "client_over_its_stanza_rate_is_throttled_without_an_error"),
    ("`limits.bytes_per_second`", "client_over_its_stanza_rate_is_throttled_without_an_error"),
    ("`limits.send_buffer`", "t61_a_client_that_does_not_read"),
    ("unacknowledged stanzas", "a_full_outbox_ends_its_session_once"),
    ("a client that is behind and acknowledges nothing", "session_of_a_client_that_stops_reading_ends"),
    ("messages that wait for a client that is behind", "message_that_cannot_wait_is_delivered_or_refused"),
    ("sessions", "an_account_has_a_bounded_number_of_sessions"),
    ("stanzas that wait for one account or room", "full_queue_refuses_only_refusable_events"),
    ("stanzas that wait for a plug-in", "party_that_takes_its_whole_share"),
    ("`push.queue_notifications`", "push_queue_stays_bounded_and_accounts_for_every_notification"),
    ("`push.queue_size`", "push_queue_stays_bounded_and_accounts_for_every_notification"),
    ("queued [push notifications](apps/push.md#when-a-provider-fails)", "push_flood_displaces_only_its_own_account"),
    ("requests to a push provider", "stalled_account_or_origin_does_not_block_others"),
    ("events for a slow plug-in or webhook", "event_flood_from_one_account"),
    ("message events that wait for a webhook", "message_event_queue_is_bounded"),
    ("idempotency keys", "idempotency_keys_expire_and_are_bounded"),
    ("subscription requests", "roster_items_and_pending_requests_are_limited"),
    ("`modules.muc.limits.room_messages_per_minute`", "room_wide_rate_limit_applies_and_zero_means_unlimited"),
    ("`modules.muc.limits.room_presences_per_minute`", "room_wide_rate_limit_applies_and_zero_means_unlimited"),
    ("`federation.stanza`", "a_stanza_beyond_the_peers_limit"),
    ("stanzas for a peer that are not stored", "each_sender_may_use_half"),
    ("attempts to connect to other servers", "party_that_takes_its_whole_share"),
];

/// Options with limits low enough to reach. Messages to `far.example` stay queued, because nothing listens at its
/// address.
fn server_options(proxy: SocketAddr) -> Options {
    let listener = free_address(None);
    let closed_address = free_address(None);
    let pubsub =
        "{ nodes_per_account = 2, items_max = 2, item_bytes_max = 100, bytes_max = 2000, subscribers_max = 2 }";
    Options::with_overrides(&format!(
        "limits = {{ memory = '{MEMORY_BYTES_MAX} B', roster_items = 40, bytes_per_second = '100 MiB' }}
         web = {{ http = ['127.0.0.1:0'], public_url = 'https://chat.{DOMAIN}' }}
         proxy = {{ enabled = true, listen = ['{proxy}'], public_host = '127.0.0.1' }}
         [federation]
         starttls = ['{listener}']
         routes = {{ 'far.example' = '{closed_address}' }}
         queue_messages = 8
         queue_size = '100 KiB'
         [modules]
         offline.messages_max = 20
         private = {{ bytes_max = 1000, elements_max = 2 }}
         vcard.bytes_max = 1000
         blocking.items_max = 200
         archive.preferences_max = 2
         invitations.open_max = 2
         pep.limits = {pubsub}
         pubsub = {{ nodes_max = 12, subscriptions_per_account = 3, limits = {pubsub} }}
         muc.limits = {{ rooms_per_account = 2, messages_per_minute = 20, presences_per_minute = 3, requests_per_minute = 2 }}
         upload = {{ file_bytes_max = 20000000, account_bytes_max = 50000000 }}"
    ))
}

/// Parses the manual's table of limits into each row's name and refusal.
fn documented_limits() -> Vec<(&'static str, &'static str)> {
    let table = LIMITS_PAGE
        .lines()
        .skip_while(|line| !line.starts_with("| limit |"))
        .skip(2)
        .take_while(|line| line.starts_with('|'));
    let cells = table.map(|line| Vec::from_iter(line.split('|').map(str::trim)));
    cells.map(|cells| (cells[1], cells[4].split('`').nth(1).unwrap_or("closed"))).collect()
}

fn all_limits() -> impl Iterator<Item = (&'static str, &'static str)> {
    CONFIGURABLE_LIMITS.iter().copied().chain(documented_limits())
}

/// Creates an account and brings it online.
async fn new_user(server: &SingleServer, name: &str) -> TestClient {
    crate::fixtures::new_user(&server.endpoints, name, 0).await
}

/// Slightly exceeds the limit `limit_name`, and returns the server's refusal.
async fn exceed_limit(server: &SingleServer, listeners: [SocketAddr; 2], limit_name: &str, account: String) -> String {
    eprintln!("{account}: {limit_name}");
    if let Some(refusal) = connections::exceed_limit(server, listeners, limit_name, &account).await {
        return refusal;
    }
    match outboxes::exceed_limit(server, limit_name, &account).await {
        Some(refusal) => refusal,
        None => stanzas::exceed_limit(server, limit_name, &account).await,
    }
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn each_exceeded_limit_returns_a_clear_error_while_other_clients_are_served() {
    let proxy = free_address(None);
    let mut server = SingleServer::start_with(&server_options(proxy)).await;
    let web = crate::web::listener_address(&mut server.process, "http").await;
    let mut bystander = new_user(&server, "bystander").await;
    let current = Cell::new("");
    let round_trips = async {
        loop {
            bystander.ping().await;
            assert!(server.process.anonymous_memory_bytes() < MEMORY_BYTES_MAX, "over the cap at {}", current.get());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let probes = async {
        let mut mismatches = Vec::new();
        for (number, (name, expected)) in all_limits().enumerate() {
            if LIMITS_TESTED_ELSEWHERE.iter().any(|(row_name, _)| *row_name == name) {
                continue;
            }
            current.set(name);
            // `exceed_limit` panics if it gets no answer. Catch the panic, so that the remaining limits are still
            // tested.
            let probe = AssertUnwindSafe(exceed_limit(&server, [web, proxy], name, format!("user{number}")));
            let refusal = probe.catch_unwind().await.unwrap_or_else(|_| "the probe has panicked".into());
            if !refusal.contains(expected) {
                mismatches.push(format!(
                    "{name}: {}",
                    &refusal[refusal.floor_char_boundary(refusal.len().saturating_sub(400))..]
                ));
            }
        }
        assert!(mismatches.is_empty(), "{mismatches:#?}");
    };
    tokio::select! {
        () = round_trips => {}
        () = Box::pin(probes) => {}
    }
}

#[tokio::test]
async fn documented_limits_have_tests() {
    let defaults: toml::Value =
        toml::from_str(&run_vesta(&["config", "print-default"], "").await.expect_success()).unwrap();
    let is_key = |name: &str| name.trim_matches('`').split('.').try_fold(&defaults, |it, key| it.get(key)).is_some();
    // The slow test finds a missing probe too, but the gate does not run it.
    let probes = concat!(include_str!("connections.rs"), include_str!("outboxes.rs"), include_str!("stanzas.rs"));
    for (name, _) in all_limits() {
        let is_probed = name.trim_matches('`').rsplit('.').next().is_some_and(|key| probes.contains(key));
        assert!(is_probed || LIMITS_TESTED_ELSEWHERE.iter().any(|row| row.0 == name), "no test for the limit {name}");
    }
    for &(name, test) in LIMITS_TESTED_ELSEWHERE {
        assert!(is_key(name) || documented_limits().iter().any(|row| row.0 == name), "{name}");
        let mut search = std::process::Command::new("git");
        search.args(["grep", "--quiet", &format!("fn {test}"), ":/"]).current_dir(env!("CARGO_MANIFEST_DIR"));
        assert!(search.status().unwrap().success(), "{test}");
    }
}
