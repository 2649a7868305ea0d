//! Tests that a change of one domain leaves the modules and the cached accounts of all others alone.

use vesta_tests::deployment::{DOMAIN, Options, SingleServer};
use vesta_tests::http::fetch_metric;
use vesta_tests::player::TestClient;

use super::site::{TENANT, add_tenant, send_chat};
use crate::fixtures::{add_users, new_user, run_ctl, wait_until};

const OFFLINE_USERS: [&str; 12] = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"];

/// Every kind of change of one domain.
const CHANGES: [&str; 11] = [
    "domain add new.example",
    "setting set modules.announcements.motd Hello --domain new.example",
    "setting set modules.blocking.enabled false --domain new.example",
    "setting set authentication.password_length_min 12 --domain new.example",
    "setting reset modules.announcements.motd --domain new.example",
    "domain isolate new.example",
    "domain suspend new.example",
    "domain resume new.example",
    "domain remove new.example",
    "certificate remove tenant.vesta.example",
    "ban add 192.0.2.7",
];

fn build_count(server: &SingleServer, host: &str) -> usize {
    let log = server.process.read_log();
    let field = format!("host=\"{host}\"");
    log.lines().filter(|line| line.contains("building the modules of a host") && line.contains(&field)).count()
}

/// Sends a message to each offline user, and returns how many accounts were loaded from the database meanwhile.
async fn count_loaded_accounts(server: &SingleServer, sender: &mut TestClient) -> usize {
    let read = async |name: &str| {
        let metric = format!("vesta_router_cache_{name}_total");
        fetch_metric(server.http_address, &metric).await.expect("the cache's metrics") as usize
    };
    let misses_before = read("misses").await;
    let lookups_before = misses_before + read("hits").await;
    for user in OFFLINE_USERS {
        send_chat(sender, "chat", &format!("{user}@{DOMAIN}"), "hello").await;
    }
    let is_delivered = async || read("misses").await + read("hits").await >= lookups_before + OFFLINE_USERS.len();
    wait_until("the messages", is_delivered).await;
    read("misses").await - misses_before
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn change_of_one_domain_rebuilds_and_uncaches_no_other() {
    let log = "telemetry.log = 'info,openraft=warn,vesta_server::compose::engine=debug'";
    let server = SingleServer::start_with(&Options::with_overrides(log)).await;
    let endpoints = &server.endpoints;
    add_users(endpoints, &OFFLINE_USERS).await;
    let mut romeo = new_user(endpoints, "romeo", 0).await;
    count_loaded_accounts(&server, &mut romeo).await;
    let initial_builds = build_count(&server, DOMAIN);
    assert!(initial_builds > 0);

    add_tenant(endpoints).await;
    let tenant_builds = build_count(&server, TENANT);
    for change in CHANGES {
        run_ctl(endpoints, change).await;
        // The jobs of the changed domain may load a few entities.
        assert!(count_loaded_accounts(&server, &mut romeo).await < OFFLINE_USERS.len() / 2, "{change}");
    }
    assert_eq!(build_count(&server, DOMAIN), initial_builds);
    assert_eq!(build_count(&server, TENANT), tenant_builds);

    run_ctl(endpoints, &format!("setting set modules.announcements.motd Hello --domain {DOMAIN}")).await;
    assert!(count_loaded_accounts(&server, &mut romeo).await >= OFFLINE_USERS.len() / 2);
    assert!(build_count(&server, DOMAIN) > initial_builds);
}
