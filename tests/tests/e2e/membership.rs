//! Tests nodes under an orchestrator such as Kubernetes: shared certificates, new addresses, kept and deleted volumes.

use serde_json::Value;
use vesta_tests::deployment::{Cluster, DOMAIN, Node, Options, free_address};
use vesta_tests::player::TestClient;
use vesta_tests::process::run_vesta;
use vesta_tests::{http, poll_until, postgres};

use crate::fixtures::wait_until;

async fn query_cluster_status(cluster: &Cluster) -> Value {
    serde_json::from_str(&cluster.endpoints.run_ctl_with_retry(&["cluster", "status", "--json"], "").await)
        .expect("JSON")
}

async fn restart_with(node: &mut Node, variables: &[(&str, &str)]) {
    node.process.terminate().await;
    node.process_options.environment =
        variables.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
    node.restart();
}

async fn wait_until_not_ready(node: &Node, reason: &str) {
    poll_until(&format!("{} to report {reason:?}", node.name), async || {
        http::get(node.http_address, "/readyz").await.filter(|(status, body)| *status == 503 && body.contains(reason))
    })
    .await;
}

/// Logs in at both connection managers and sends a message from one to the other.
async fn chat_across_managers(cluster: &Cluster, account: &str) {
    let jid = |resource| format!("{account}@{DOMAIN}/{resource}");
    let mut one = TestClient::new_online("one", cluster.endpoints.client_config(&jid("one"), 0)).await;
    let mut two = TestClient::new_logged_in("two", cluster.endpoints.client_config(&jid("two"), 1)).await;
    two.send(&format!("<message to='{}' type='chat'><body>hello</body></message>", jid("one"))).await;
    two.ping().await;
    one.wait_for("the message", |stanza| stanza.child(vesta_xmpp::ns::CLIENT, "body").is_some()).await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn one_certificate_per_role_serves_all_nodes_and_managers_write_nothing() {
    let mut cluster = Cluster::start().await;
    let directory = cluster.certificates.ca_certificate_path().parent().unwrap().display().to_string();
    let Cluster { routers, managers, .. } = &mut cluster;
    for (role, nodes) in [("session-router", routers), ("connection-manager", managers)] {
        run_vesta(
            &["certificates", "issue", "--role", role, "--days", "2", "--ca", &directory, "--out", &directory],
            "",
        )
        .await
        .expect_success();
        let certificate = format!("{directory}/{role}.pem");
        let key = format!("{directory}/{role}.key");
        let mut variables = vec![("VESTA_CLUSTER_CERTIFICATE", certificate.as_str()), ("VESTA_CLUSTER_KEY", &key)];
        // Without a configured name, both connection managers use the machine's host name.
        variables.extend((role == "connection-manager").then_some(("VESTA_NAME", "")));
        for node in nodes {
            restart_with(node, &variables).await;
            node.wait_until_ready().await;
        }
    }
    cluster.endpoints.add_user(&format!("juliet@{DOMAIN}")).await;
    chat_across_managers(&cluster, "juliet").await;
    let host_name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap();
    assert_eq!(query_cluster_status(&cluster).await["connection_managers"][1]["name"], host_name.trim());
    assert!(cluster.managers.iter().all(|manager| !manager.data_directory().exists()));

    let expiry = async |kind| {
        let series = format!("vesta_certificate_expiry_timestamp_seconds{{kind=\"{kind}\"}}");
        http::fetch_metric(cluster.managers[0].http_address, &series).await.expect(kind)
    };
    let days_between = (expiry("ca").await - expiry("node").await + 3600) / (24 * 3600);
    assert_eq!(days_between, 3650 - 2);
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn unreachable_router_is_not_ready_and_all_routers_can_change_address_at_once() {
    let mut cluster = Cluster::start().await;
    cluster.endpoints.add_user(&format!("juliet@{DOMAIN}")).await;
    let unreachable_address = free_address(None).to_string();
    restart_with(&mut cluster.routers[2], &[("VESTA_CLUSTER_ADDRESS", &unreachable_address)]).await;
    wait_until_not_ready(&cluster.routers[2], &unreachable_address).await;
    let text = poll_until("the status to name the address", async || {
        let text = cluster.endpoints.run_ctl_with_retry(&["cluster", "status"], "").await;
        text.lines()
            .any(|line| line.contains("router-2 is not ready") && line.contains(&unreachable_address))
            .then_some(text)
    });
    assert!(!text.await.contains("every shard is in its place"));
    assert_eq!(query_cluster_status(&cluster).await["settled"], false);

    cluster.routers[2].process_options.environment.clear();
    for router in &mut cluster.routers {
        router.process.kill().await;
    }
    // Each configuration must have all new addresses before any router starts.
    (0..3).for_each(|router| cluster.change_router_address(router));
    cluster.routers.iter_mut().for_each(Node::restart);
    for manager in &mut cluster.managers {
        restart_with(manager, &[]).await;
    }
    cluster.wait_until_ready().await;
    chat_across_managers(&cluster, "juliet").await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn surplus_router_moves_its_shards_despite_sigterm_and_rejoins_only_if_configured() {
    let mut cluster = Cluster::start().await;
    cluster.endpoints.run_ctl_with_retry(&["cluster", "size", "1"], "").await;
    for router in &mut cluster.routers[1..] {
        // Kubernetes signals all surplus pods at once. A router that has already left the cluster has exited and needs
        // no signal.
        if router.process.is_running() {
            router.process.signal("TERM").await;
        }
    }
    let waited =
        cluster.endpoints.run_ctl_with_retry(&["cluster", "size", "1", "--wait", "--timeout", "45s"], "").await;
    assert!(waited.ends_with("1 routers of at most 1, every shard is in its place\n"), "{waited}");
    for router in &mut cluster.routers[1..] {
        assert_eq!(router.process.wait_for_exit().await.code(), Some(0));
    }

    cluster.routers[1].restart();
    wait_until_not_ready(&cluster.routers[1], "set cluster.rejoin").await;
    restart_with(&mut cluster.routers[1], &[("VESTA_CLUSTER_REJOIN", "true")]).await;
    cluster.routers[1].process.wait_for_log("reached its size limit").await;
    let timed_out = cluster.endpoints.run_ctl(&["cluster", "size", "3", "--wait", "--timeout", "1s"], "").await;
    assert!(timed_out.code == Some(1) && timed_out.stderr.contains("timed out"), "{timed_out:?}");
    cluster.endpoints.run_ctl_with_retry(&["cluster", "size", "2", "--wait"], "").await;
    cluster.routers[1].wait_until_ready().await;
    let status = query_cluster_status(&cluster).await;
    assert_eq!((&status["settled"], &status["routers"][1]["name"]), (&true.into(), &"router-1".into()));
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full faults"]
async fn auto_recover_takes_over_a_database_only_after_its_cluster_is_gone() {
    let url = postgres::create_database().await;
    let mut cluster =
        Cluster::start_with_routers(1, &Options::with_overrides("cluster.auto_recover = true"), &url).await;
    cluster.endpoints.add_user(&format!("juliet@{DOMAIN}")).await;
    let first = query_cluster_status(&cluster).await["cluster"].clone();

    // Start a second installation on the same database. Its `cluster.join` does not point to the first.
    cluster.add_router().await;
    cluster.routers[1].process.kill().await;
    cluster.endpoints.run_ctl_with_retry(&["cluster", "size", "1", "--wait"], "").await;
    let data = cluster.routers[1].data_directory();
    assert!(!data.exists() || std::fs::remove_dir_all(&data).is_ok());
    let own = cluster.routers[1].internal_address.unwrap().to_string();
    cluster.routers[1].process_options.environment = vec![("VESTA_CLUSTER_JOIN".into(), own.clone())];
    cluster.routers[1].restart();
    let heartbeat = "SELECT value FROM deployment_secrets WHERE name = 'cluster-heartbeat'";
    let mut seen = std::collections::HashSet::new();
    wait_until("more heartbeats than a takeover waits for", async || {
        seen.insert(postgres::execute_sql(&url, heartbeat).await);
        seen.len() > 7
    })
    .await;
    wait_until_not_ready(&cluster.routers[1], "waiting to join").await;

    cluster.routers[0].process.kill().await;
    cluster.routers[1].wait_until_ready().await;
    cluster.endpoints.admin_data_directory = data;
    assert_ne!(query_cluster_status(&cluster).await["cluster"], first);
    for manager in &mut cluster.managers {
        restart_with(manager, &[("VESTA_CLUSTER_JOIN", &own)]).await;
    }
    cluster.wait_until_ready().await;
    chat_across_managers(&cluster, "juliet").await;
}
