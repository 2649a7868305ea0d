//! Tests that running nodes apply a changed configuration file.

use std::net::SocketAddr;
use std::path::Path;

use tokio::io::AsyncReadExt;
use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, Options, SingleServer};
use vesta_tests::player::{TestClient, stream_header};
use vesta_tests::raw::RawConnection;
use vesta_tests::with_timeout;

use crate::fixtures::{connect_from, ctl_json, wait_for_text, wait_until};

const SETTINGS: &str = "auto_reload = true\nlimits.stanza = 100000";
/// `setting list` also prints the keys' descriptions, so this text must be in none of them.
const MOTD: &str = "The apricots are ripe";

/// Changes a file in one step, as Kubernetes does.
fn rewrite(file: &Path, change: impl Fn(&str) -> String) {
    let next = file.with_extension("next");
    std::fs::write(&next, change(&std::fs::read_to_string(file).expect("a file"))).expect("a writable directory");
    std::fs::rename(next, file).expect("a writable directory");
}

/// Whether an address that has one connection can open a second.
async fn admits_second_connection(server: SocketAddr) -> bool {
    let mut first = RawConnection(connect_from(2, server).await);
    first.send(stream_header(DOMAIN)).await;
    let mut second = RawConnection(connect_from(2, server).await);
    second.send(stream_header(DOMAIN)).await;
    with_timeout("an answer", second.0.read_u8()).await.is_ok()
}

async fn assert_files_are_reloaded(access: &Endpoints, files: &[&Path]) {
    let address = format!("juliet@{DOMAIN}");
    let connect = async |resource| {
        TestClient::new_online(resource, access.client_config(&format!("{address}/{resource}"), 0)).await
    };
    access.add_user(&address).await;
    let mut before = connect("before").await;
    let server = access.starttls_addresses[0];
    let lists_motd = async || ctl_json(access, "setting list").await.to_string().contains(MOTD);
    assert!(admits_second_connection(server).await);
    assert!(!lists_motd().await);

    for file in files {
        rewrite(file, |text| {
            let limits = "connections_per_address = 1\nexempt = ['127.0.0.1']";
            let text = text.replace("connections_per_address = 20000", limits).replace("100000", "900000");
            format!("{text}\n[modules.announcements]\nmotd = '{MOTD}'")
        });
    }
    wait_until("the limit per address", async || !admits_second_connection(server).await).await;
    wait_until("the router's settings", lists_motd).await;
    let mut after = connect("after").await;
    wait_for_text(&mut after, MOTD).await;
    let long_body = "x".repeat(500_000);
    after.send(&format!("<message type='chat' to='{address}/after'><body>{long_body}</body></message>")).await;
    wait_for_text(&mut after, &long_body).await;
    before.ping().await;
}

#[tokio::test]
async fn single_process_applies_changed_limits_and_module_settings() {
    let server = SingleServer::start_with(&Options::with_overrides(SETTINGS)).await;
    assert_files_are_reloaded(&server.endpoints, &[&server.directory().join("vesta.toml")]).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn cluster_applies_changed_limits_and_module_settings() {
    let database = vesta_tests::postgres::create_database().await;
    let cluster = Cluster::start_with_routers(1, &Options::with_overrides(SETTINGS), &database).await;
    let files = Vec::from_iter(cluster.nodes().map(|node| node.data_directory().with_file_name("vesta.toml")));
    assert_files_are_reloaded(&cluster.endpoints, &Vec::from_iter(files.iter().map(|file| file.as_path()))).await;
}
