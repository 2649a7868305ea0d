//! Tests the bridges against real IRC servers, Mosquitto and Synapse.

mod irc;
mod irc_rules;
mod matrix;
mod matrix_links;
mod mqtt;
mod mqtt_limits;
mod mqtt_sessions;
mod scenarios;
mod synapse;

use std::net::SocketAddr;
use std::path::Path;

use serde_json::Value;
use vesta_tests::deployment::{DOMAIN, Endpoints, SingleServer, free_address};
use vesta_tests::process::{Process, ProcessOptions, system_program};
use vesta_tests::{manual, poll_until};
use vesta_xmpp::{Element, ns};

use crate::fixtures::{ctl_json, run_ctl, start_program, start_server, write_file};

const ROOM: &str = "garden@rooms.vesta.example";

fn occupant_id(stanza: &Element) -> String {
    stanza.child(ns::OCCUPANT_ID, "occupant-id").and_then(|it| it.attribute("id")).expect("an occupant id").into()
}

/// Creates a directory that servers can still use after they drop root privileges.
fn world_writable_directory() -> tempfile::TempDir {
    let directory = tempfile::tempdir().expect("a directory");
    std::fs::set_permissions(directory.path(), std::os::unix::fs::PermissionsExt::from_mode(0o777))
        .expect("the test owns the resource");
    directory
}

async fn launch(program: &Path, arguments: &[&str], directory: &Path, listen_address: SocketAddr) -> Process {
    let name = program.file_name().and_then(|it| it.to_str()).expect("a plain name");
    let mut process = start_program(name, program, arguments, &directory.join(format!("{name}.log")));
    poll_until(name, async || {
        assert!(process.is_running(), "{}", process.read_log());
        tokio::net::TcpStream::connect(listen_address).await.ok()
    })
    .await;
    process
}

pub async fn launch_system_program(
    program: &str,
    arguments: &[&str],
    directory: &Path,
    listen_address: SocketAddr,
) -> Process {
    launch(&system_program(program), arguments, directory, listen_address).await
}

/// Waits until the only bridge's row in `vesta ctl bridge list` satisfies `predicate`, and returns the row.
async fn wait_for_bridge_status(access: &Endpoints, description: &str, predicate: impl Fn(&Value) -> bool) -> Value {
    poll_until(description, async || Some(ctl_json(access, "bridge list").await["items"][0].clone()).filter(&predicate))
        .await
}

async fn wait_until_connected(access: &Endpoints) {
    wait_for_bridge_status(access, "the bridge to connect", |it| it["status"] == "connected").await;
}

/// Waits until a row of `vesta ctl bridge LIST` has fields that contain these texts.
async fn wait_for_row(access: &Endpoints, list: &str, fields: &[(&str, &str)]) {
    poll_until(&format!("{fields:?} in the {list}"), async || {
        let rows = ctl_json(access, &format!("bridge {list}")).await;
        let matches = |row: &Value| fields.iter().all(|(name, text)| row[name].to_string().contains(text));
        rows["items"].as_array()?.iter().any(matches).then_some(())
    })
    .await
}

/// Starts a server with the bridge of a manual page, and creates the room if the page's example links one.
async fn start_server_as_in_manual(protocol: &str, replacements: &[(&str, &str)]) -> SingleServer {
    let page = format!("operators/integrations/{protocol}.md");
    let table = manual::adapted_code_block(&page, "[[bridges.", replacements).replace("localhost", DOMAIN);
    let options = format!("components.listen = ['{}']\n{table}", free_address(None));
    let single = start_server(&options).await;
    if manual::code_block(&page, "[[bridges.").contains("room = ") {
        let command = manual::adapted_code_block(&page, "room create", &[("vesta ctl ", ""), ("localhost", DOMAIN)]);
        run_ctl(&single.endpoints, command.trim()).await;
    }
    single
}

/// Starts a server with the room, and writes the configuration file for a separate bridge process. `keys` is extra TOML
/// for the bridge's table. Returns the server and the file's path.
async fn start_server_with_bridge_config(protocol: &str, keys: &str) -> (SingleServer, String) {
    start_server_with_limits(protocol, keys, "{ messages_per_minute = 30000 }").await
}

/// Like [`start_server_with_bridge_config`], with these limits for rooms.
async fn start_server_with_limits(protocol: &str, keys: &str, limits: &str) -> (SingleServer, String) {
    let listen = free_address(None);
    let domain = format!("{protocol}.{DOMAIN}");
    let options = format!(
        "modules.muc.limits = {limits}\n[components]\nlisten = ['{listen}']\n[[components.external]]\ndomain = '{domain}'\nsecret = 'hush'"
    );
    let single = start_server(&options).await;
    run_ctl(&single.endpoints, &format!("room create {ROOM} --owner prince@{DOMAIN} changesubject=1")).await;
    let table = format!(
        "[[bridges.{protocol}]]\ncomponent = {{ domain = '{domain}', server = 'tcp://{listen}', secret = 'hush' }}\n{keys}"
    );
    let file = write_file(single.directory(), "bridge.toml", &table);
    (single, file)
}

fn start_bridge(protocol: &str, file: &str) -> Process {
    Process::start(
        "bridge",
        &["bridge", protocol, "--config", file],
        &Path::new(file).with_extension("log"),
        &ProcessOptions::default(),
    )
}

fn groupchat_xml(id: &str, content: &str) -> String {
    format!("<message to='{ROOM}' type='groupchat' id='{id}'>{content}</message>")
}

fn groupchat_text(text: &str) -> String {
    format!("<message to='{ROOM}' type='groupchat'><body>{text}</body></message>")
}
