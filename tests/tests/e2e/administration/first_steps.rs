//! Tests the commands that a new user types first.

use serde_json::Value;
use vesta_tests::deployment::{DOMAIN, Endpoints, PASSWORD, SingleServer};
use vesta_tests::process::{Process, ProcessOptions, run_vesta};

use crate::fixtures::{ctl_json, new_user, run_ctl};

async fn assert_refused(access: &Endpoints, command: &str, code: i32, cause: &str) {
    let output = access.run_ctl(&Vec::from_iter(command.split(' ')), PASSWORD).await;
    assert!(output.code == Some(code) && output.stderr.contains(cause), "{command}: {output:?}");
}

#[tokio::test]
async fn ctl_supplies_the_domain_only_while_there_is_just_one() {
    let server = SingleServer::start().await;
    let access = &server.endpoints;
    access.add_user("juliet").await;
    access.run_ctl_with_retry(&["user", "create", "friar.john", "--json"], PASSWORD).await;
    for (command, expected) in [
        ("user ls", "friar.john@vesta.example\njuliet@vesta.example\n"),
        ("user count --json", "\"users\": 2"),
        ("user get juliet", "juliet@vesta.example"),
        ("group create Court", "Court"),
        ("group add Court juliet friar.john", "\"Court\": 2"),
        ("property set a.key value", "a.key"),
        ("pubsub add news access_model=open", "news"),
        ("room add garden --owner juliet", "garden@rooms.vesta.example was made"),
        ("room affiliation garden tybalt outcast", "tybalt@vesta.example is outcast"),
        ("room affiliation garden spam.example outcast", "spam.example is outcast"),
        ("room affiliation garden@rooms.vesta.example juliet outcast", "juliet is outcast"),
        ("room create cell --owner friar.john", "was made"),
        ("message motd --body Hello", "Saved"),
        ("room delete garden", "garden@rooms.vesta.example was closed"),
        ("user delete juliet", "juliet@vesta.example was removed"),
    ] {
        let output = run_ctl(access, command).await;
        assert!(output.contains(expected), "{command}: {output}");
    }
    assert_refused(access, &format!("group create {DOMAIN}"), 2, "<NAME>").await;
    assert_refused(access, "room affiliation cell friar.john member", 64, "ambiguous").await;
    assert_refused(access, "message motd", 2, "<DOMAIN>").await;
    assert_refused(access, "group add Guards", 2, "group create").await;
    assert_refused(access, "user close juliet", 2, "unrecognized subcommand").await;

    run_ctl(access, "domain create mantua.example").await;
    assert_refused(access, "user remove juliet", 64, "user@domain").await;
    assert_refused(access, "user list", 2, "there are several").await;
}

#[tokio::test]
async fn ctl_status_summarizes_the_server() {
    let server = SingleServer::start().await;
    let _romeo = new_user(&server.endpoints, "romeo", 0).await;
    let status = run_ctl(&server.endpoints, "status").await;
    assert!(["healthy", DOMAIN, "1 (users: 1)", "problems"].iter().all(|it| status.contains(it)), "{status}");
    assert_eq!(ctl_json(&server.endpoints, "status").await["sessions"]["users"], 1);
}

#[tokio::test]
async fn no_room_setting_is_ignored_in_silence() {
    let server = SingleServer::start().await;
    let access = &server.endpoints;
    let create = "room create garden --owner romeo@vesta.example";
    for (settings, cause) in [
        ("persistentroom=0", "must be persistent"),
        ("muc#roomconfig_persistentroom=false", "must be persistent"),
        ("membersonly=", "membersonly takes exactly one value"),
        ("membersonly=0 membersonly=1", "membersonly takes exactly one value"),
        ("allow_subscription=1", "mucsub"),
    ] {
        assert_refused(access, &format!("{create} {settings}"), 64, cause).await;
    }
    let created = run_ctl(access, &format!("{create} persistentroom=1 roomname=Garden --title Orchard")).await;
    assert!(created.contains("replaced the title"), "{created}");
    let configured = access.run_ctl(&["room", "configure", "garden", "persistentroom=0"], "").await;
    assert!(configured.stderr.contains("was destroyed"), "{configured:?}");
}

#[tokio::test]
async fn serve_takes_the_domain_from_a_flag() {
    const LISTENERS: &str = "clients = { starttls = ['127.0.0.1:0'], direct_tls = [] }\nweb.http = []\n\
        console.http = '127.0.0.1:0'\nadministration.http = '127.0.0.1:0'\n";
    let directory = tempfile::tempdir().unwrap();
    let [config, data, log] = ["vesta.toml", "data", "log"].map(|name| directory.path().join(name));
    let data = data.to_str().unwrap();
    let serve = ["serve", "--config", config.to_str().unwrap(), "--data", data, "--domain", "Verona.example"];
    std::fs::write(&config, LISTENERS).unwrap();
    let mut server = Process::start("vesta", &serve, &log, &ProcessOptions::default());
    server.wait_for_log("serves verona.example").await;
    server.signal("HUP").await;
    server.wait_for_log("reloading the configuration").await;
    let status = run_vesta(&["ctl", "--data", data, "status", "--json"], "").await.expect_success();
    assert_eq!(serde_json::from_str::<Value>(&status).unwrap()["domains"]["items"][0]["name"], "verona.example");
    assert!(server.terminate().await.success() && !server.read_log().contains("only after a restart"));

    let mut server = Process::start("vesta", &serve[..5], &log, &ProcessOptions::default());
    server.wait_for_log("the last start served verona.example").await;
    std::fs::write(&config, format!("{LISTENERS}hosts = [{{ domain = 'mantua.example' }}]")).unwrap();
    assert!(run_vesta(&serve, "").await.stderr.contains("omit --domain"));
}
