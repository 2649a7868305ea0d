//! Contract tests for the store. Each test is a function that runs on both SQLite and PostgreSQL.
//!
//! `VESTA_TEST_POSTGRES` holds the URL of the PostgreSQL server (`tests/support/services/postgres start` starts one),
//! and each test gets its own schema there.

mod access;
mod account_lists;
mod archive_scans;
mod citus_writes;
mod collections;
mod derived_tables;
mod due_domains;
mod groups;
mod hosts;
mod idempotency_keys;
mod inbox_index;
mod kill;
mod logins;
mod mentions;
mod message_store;
mod migrations;
mod outage;
mod own_server;
mod partitions;
mod persistence;
mod plans;
mod pooler;
mod replicas;
mod round_trips;
mod search;
mod store_numbers;
mod support;
mod writes;

use support::TestDatabase;

/// Generates one test per database for each contract function. A function takes either an open store or the empty
/// database.
macro_rules! contract_tests {
    (@run store, $function:path, $database:ident) => {
        let store = $database.open().await;
        $function(&store).await;
        store.close().await;
    };
    (@run database, $function:path, $database:ident) => { $function(&$database).await };
    ($(#[takes($argument:ident)] $($module:ident::$promise:ident,)*)*) => {
        mod sqlite {
            $($(#[tokio::test] async fn $promise() {
                let database = super::TestDatabase::sqlite();
                contract_tests!(@run $argument, super::$module::$promise, database);
            })*)*
        }
        mod postgres {
            $($(#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            #[ignore = "needs PostgreSQL: tests/run"]
            async fn $promise() {
                let database = super::TestDatabase::postgres().await;
                contract_tests!(@run $argument, super::$module::$promise, database);
                database.remove().await;
            })*)*
        }
    };
}

contract_tests! {
    #[takes(store)]
    persistence::account_is_created_once_with_its_verifiers,
    persistence::unknown_account_has_no_data,
    persistence::verifiers_are_replaced_as_a_whole,
    persistence::concurrent_verifier_reads_each_get_their_own_result,
    persistence::a_removed_account_leaves_nothing_behind,
    persistence::accounts_are_listed_by_host_in_the_order_of_their_jids,
    persistence::stored_roster_round_trips_unchanged,
    persistence::roster_version_never_decreases,
    persistence::module_data_is_stored_by_account_and_key,
    persistence::module_data_is_listed_by_account_and_by_host,
    access::verifier_is_read_with_its_generation_unless_another_provider_owns_the_account,
    access::grants_are_found_by_their_grantee_page_by_page,
    archive_scans::message_that_arrives_during_an_erasure_stays_in_the_index,
    archive_scans::statistics_count_only_their_accounts,
    collections::items_are_ordered_replaced_by_key_and_removed_by_position,
    collections::replaced_entity_has_only_its_new_data,
    collections::concurrent_reads_each_get_their_own_rows,
    collections::catalog_follows_its_values,
    collections::values_are_found_by_prefix_and_counted_by_host,
    due_domains::domains_are_found_by_their_values,
    due_domains::domains_are_found_by_their_catalogs,
    due_domains::domains_are_found_by_their_accounts,
    due_domains::each_domain_has_one_first_marker,
    due_domains::one_pass_measures_all_domains,
    due_domains::one_roll_up_keeps_the_hosts_apart,
    due_domains::fingerprint_follows_each_change_of_a_setting,
    groups::log_lists_only_changed_groups,
    groups::indexes_follow_members_and_sharing,
    groups::members_are_searched_and_sorted,
    groups::accounts_are_searched_and_sorted_like_members,
    groups::values_of_several_groups_are_read_by_range,
    idempotency_keys::idempotency_key_is_free_once_all_attempts_have_failed,
    idempotency_keys::idempotency_keys_expire_and_are_bounded,
    inbox_index::stranger_displaces_the_oldest_of_the_largest_domain,
    inbox_index::inbox_index_follows_its_values,
    mentions::index_of_mentions_follows_the_values,
    mentions::items_are_found_by_publisher_and_contact,
    mentions::filtered_audit_pages_follow_the_time,
    mentions::catalog_of_invitations_follows_the_values,
    mentions::caches_are_invalidated_by_key_unless_a_step_is_not_logged,
    message_store::stored_message_round_trips_unchanged,
    message_store::stored_message_is_replaced_in_place,
    message_store::new_leader_reads_last_id_offline_state_and_newest_deduplication_keys,
    message_store::offline_messages_stay_pending_until_marked_delivered,
    message_store::bulk_lookup_finds_the_accounts_with_offline_messages,
    message_store::last_id_is_kept_after_its_message_is_deleted,
    message_store::message_store_changes_apply_in_order,
    message_store::appending_an_existing_id_leaves_the_message_unchanged,
    message_store::storing_a_message_for_a_missing_account_fails,
    message_store::message_query_applies_all_filters_together,
    message_store::messages_of_a_removed_account_are_unreadable_and_get_pruned,
    message_store::expired_messages_are_pruned_in_batches_unless_undelivered,
    message_store::pruning_notices_imports_and_changed_retentions,
    message_store::rooms_are_pruned_by_their_own_retention,
    message_store::only_domains_with_due_stores_are_pruned,
    message_store::each_router_prunes_its_own_part_first,
    message_store::backlog_of_one_room_does_not_delay_pruning_another,
    round_trips::accounts_of_one_batch_keep_their_own_order,
    round_trips::item_that_moves_into_a_removed_range_is_removed,
    writes::changes_in_one_write_are_atomic,
    writes::values_written_with_messages_apply_in_order,
    writes::repeating_a_write_is_idempotent,
    writes::newer_generation_outranks_any_term_of_an_older_one,
    writes::fence_applies_only_to_its_shard,
    writes::refused_write_does_not_fail_the_rest_of_its_batch,
    writes::writes_for_a_removed_account_are_refused_within_their_batch,
    writes::duplicate_message_does_not_fail_the_rest_of_its_batch,
    writes::fenced_write_does_not_fail_the_rest_of_its_batch,
    writes::submitted_writes_apply_and_complete_in_order,

    #[takes(database)]
    persistence::a_removal_stays_pending_across_a_restart_until_it_is_finished,
    persistence::corrupt_verifier_fails_only_its_own_account,
    persistence::generations_increase_monotonically,
    persistence::deployment_secret_is_created_once,
    persistence::data_and_fences_survive_a_restart,
    persistence::stores_can_be_opened_concurrently,
    persistence::durability_is_reported,
    archive_scans::index_follows_new_messages_and_renames,
    archive_scans::index_forgets_expired_messages,
    due_domains::cached_settings_follow_another_writer,
    archive_scans::next_message_restores_a_lost_row_of_the_index,
    archive_scans::rooms_with_occupant_ids_are_read_only_for_older_accounts,
    archive_scans::index_is_rebuilt_after_an_earlier_release_has_run,
    archive_scans::scan_finds_each_mention_once_across_batches,
    archive_scans::erasure_deletes_only_the_conversations_with_the_account,
    archive_scans::rename_readdresses_every_peer_only_while_it_is_pending,
    archive_scans::statistics_count_each_message_once_across_batches,
    inbox_index::inbox_index_is_used_once_it_is_backfilled,
    message_store::reading_message_store_state_fences_the_older_leader,
    message_store::single_messages_are_fenced_by_a_leader_on_another_connection,
    message_store::migration_moves_legacy_offline_messages_into_the_message_store,
    message_store::legacy_account_gets_a_message_store_when_its_state_is_read,
    search::search_finds_rare_and_common_words_in_order,
    search::search_finds_entries_of_earlier_releases_only_in_their_domain,
    search::concurrent_purges_share_a_rewrite,
    search::search_skips_retracted_messages_and_removed_accounts,
    account_lists::filtered_accounts_keep_each_order_across_pages,
    account_lists::counts_follow_locks_activity_and_removals,
    mentions::audit_search_continues_after_its_window,
    search::newest_messages_are_read_once_across_batches,
    search::recent_archives_are_listed_newest_first,
    store_numbers::accounts_are_created_after_the_last_store_number,
    writes::an_older_leader_is_fenced_off,
    writes::concurrent_writes_all_apply_in_order,
    writes::a_refused_row_is_isolated_from_the_other_writes_of_its_shard,
    writes::closed_store_rejects_writes,
    writes::closing_the_store_calls_back_every_pending_write,
}
