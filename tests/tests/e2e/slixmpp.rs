//! Tests the server with slixmpp, an independent client. It covers login, subscriptions, chat, unavailable presence,
//! session resumption, carbons, the archive, offline messages, client states and rooms.

use std::path::{Path, PathBuf};

use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, Options, PASSWORD, SingleServer};
use vesta_tests::with_timeout;

use crate::fixtures::{add_users, assert_stops_cleanly};

/// The Python interpreter that has slixmpp. `tests/support/clients/slixmpp/install` installs it if necessary.
pub async fn python_path() -> PathBuf {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("support/clients/slixmpp");
    let output = Command::new(directory.join("install")).output().await.expect("the script runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().into()
}

/// Runs a slixmpp script. Calls `drop_connection` when the script asks for Juliet's connection to be dropped.
async fn run_script(script: &str, access: &Endpoints, mut drop_connection: impl AsyncFnMut()) {
    add_users(access, &["romeo", "juliet"]).await;
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("support/clients/slixmpp").join(script);
    let first = access.starttls_addresses[0];
    let last = access.starttls_addresses[access.starttls_addresses.len() - 1];
    let mut child = Command::new(python_path().await)
        .arg(script)
        .args([&first.port().to_string(), &last.port().to_string(), DOMAIN, PASSWORD])
        .arg(&access.certificate.certificate_path)
        .stdout(std::process::Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .expect("python runs");
    let mut lines = BufReader::new(child.stdout.take().expect("the stream is piped")).lines();
    while let Some(line) = with_timeout("slixmpp's next output line", lines.next_line()).await.expect("text") {
        println!("{line}");
        if line == "lose juliet" {
            drop_connection().await;
        }
    }
    let status = with_timeout("slixmpp to end", child.wait()).await.expect("the child process can be awaited");
    assert!(status.success(), "the slixmpp script failed: {status}");
}

async fn run_on_both_deployments(script: &str, options: &Options) {
    let no_drop = async || panic!("no connection is to be lost");
    run_script(script, &SingleServer::start_with(options).await.endpoints, no_drop).await;
    run_script(script, &Cluster::start_with(options).await.endpoints, no_drop).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL, slixmpp: tests/run --ci"]
async fn slixmpp_xep_conformance_checks_pass() {
    run_on_both_deployments("conform.py", &Options::default()).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL, slixmpp: tests/run --ci"]
async fn slixmpp_muc_conformance_checks_pass() {
    run_on_both_deployments("rooms.py", &Options::default()).await;
}

/// Runs each use case of XEP-0045.
#[tokio::test]
#[ignore = "slow; needs PostgreSQL, slixmpp: tests/run --full extended"]
async fn slixmpp_completes_every_muc_use_case() {
    run_on_both_deployments("muc.py", &Options::default()).await;
}

/// XEP-0050: ad-hoc commands on the MUC service.
#[tokio::test]
#[ignore = "slow; needs PostgreSQL, slixmpp: tests/run --full extended"]
async fn slixmpp_administers_rooms_with_ad_hoc_commands() {
    let options = Options::with_overrides(&format!("modules.muc.administrators = ['juliet@{DOMAIN}']"));
    run_on_both_deployments("administer.py", &options).await;
}

#[tokio::test]
#[ignore = "needs slixmpp: tests/run --ci"]
async fn slixmpp_chats_through_a_single_process_server() {
    let single = SingleServer::start().await;
    // Both clients are connected to the same process, so close Juliet's session instead of killing the process.
    let access = single.endpoints.clone();
    let close = async || {
        access.run_ctl(&["session", "close", &format!("juliet@{DOMAIN}")], "").await.expect_success();
    };
    run_script("converse.py", &single.endpoints, close).await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL, slixmpp: tests/run --full extended"]
async fn slixmpp_chats_across_a_cluster_and_sees_a_killed_connection_manager() {
    let mut cluster = Cluster::start().await;
    let access = cluster.endpoints.clone();
    run_script("converse.py", &access, async || cluster.managers[1].process.kill().await).await;
}

/// XEP-0198: resumes after a draining connection manager sent a stream error and closed the stream.
#[tokio::test]
#[ignore = "needs PostgreSQL, slixmpp: tests/run --ci"]
async fn slixmpp_resumes_after_its_connection_manager_drains() {
    let mut cluster = Cluster::start().await;
    let access = cluster.endpoints.clone();
    let drain = async || {
        assert_stops_cleanly(&mut cluster.managers[1].process).await;
    };
    run_script("resume.py", &access, drain).await;
}

/// XEP-0198: resumes at the other connection manager after the first was killed.
#[tokio::test]
#[ignore = "needs PostgreSQL, slixmpp: tests/run --ci"]
async fn slixmpp_resumes_after_its_connection_manager_is_killed() {
    let mut cluster = Cluster::start().await;
    let access = cluster.endpoints.clone();
    run_script("resume.py", &access, async || cluster.managers[1].process.kill().await).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL, slixmpp: tests/run --ci"]
async fn exchanges_omemo_messages_and_uses_pep_pubsub_and_push() {
    run_on_both_deployments("messenger.py", &Options::default()).await;
}
