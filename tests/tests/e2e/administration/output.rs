//! Tests that command output escapes user-supplied text (threat T60), and that `--json` prints one JSON value.

use serde_json::Value;
use vesta_tests::deployment::{Cluster, DOMAIN, SingleServer};
use vesta_tests::process::run_vesta;

const TEXT_WITH_CONTROLS: &str = "a\nforged\trow\u{9b}2J\u{202e}\u{2028}z";
const ESCAPED_TEXT: &str = r"a\nforged\trow\u{9b}2J\u{202e}\u{2028}z";

fn assert_escaped(output: &str) {
    assert!(!output.contains(['\u{9b}', '\u{202e}', '\u{2028}']) && !output.contains("\nforged"), "{output:?}");
}

#[tokio::test]
async fn user_text_cannot_forge_rows_or_inject_terminal_escapes() {
    let server = SingleServer::start().await;
    let ctl = async |arguments: &[&str]| server.endpoints.run_ctl_with_retry(arguments, "").await;
    let service = format!("rooms.{DOMAIN}");
    let owner = format!("romeo@{DOMAIN}");
    let [garden, plain] = ["garden", "plain"].map(|name| format!("{name}@{service}"));
    server.endpoints.add_user(&owner).await;
    for (room, title) in [(&garden, TEXT_WITH_CONTROLS), (&plain, "Caf\u{e9} \\ \"2\"")] {
        ctl(&["room", "create", room, "--owner", &owner, &format!("roomname={title}")]).await;
    }
    assert_eq!(
        ctl(&["room", "list", &service]).await,
        format!("{garden}\t{ESCAPED_TEXT}\n{plain}\tCaf\u{e9} \\ \"2\"\n")
    );
    let shown = ctl(&["room", "show", &garden]).await;
    assert!(shown.contains(&format!("roomname={ESCAPED_TEXT}\n")), "{shown}");
    assert!(shown.ends_with(&format!("\n\noccupants\n\naffiliations\n  owner\t{owner}\t\n")), "{shown}");

    let json = ctl(&["--json", "room", "list", &service]).await;
    assert_escaped(&json);
    let listed: Value = serde_json::from_str(&json).unwrap();
    assert!(listed["items"][0].as_object().unwrap().values().any(|value| value == TEXT_WITH_CONTROLS), "{json}");

    for arguments in [
        &["user", "list", TEXT_WITH_CONTROLS][..],
        &["cluster", "decommission", TEXT_WITH_CONTROLS],
        &["--json", "webhook", "remove", TEXT_WITH_CONTROLS],
    ] {
        let output = server.endpoints.run_ctl(arguments, "").await;
        assert_escaped(&(output.stdout + &output.stderr));
    }
}

#[tokio::test]
async fn an_import_report_escapes_imported_text() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("users.csv");
    let data = directory.path().join("data");
    std::fs::write(
        &file,
        format!("username,password,{}\nromeo,a long password,x\n", TEXT_WITH_CONTROLS.replace('\n', "")),
    )
    .unwrap();
    let arguments = ["import", "csv", file.to_str().unwrap(), "--data", data.to_str().unwrap()];
    for options in [&[][..], &["--json"]] {
        let report = run_vesta(&[&arguments, options].concat(), "").await.expect_success();
        assert!(report.contains("forged"), "{report}");
        assert_escaped(&report);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn released_arguments_work_with_json() {
    let cluster = Cluster::start().await;
    let ctl = async |line: &str, input: &str| -> Value {
        let arguments = Vec::from_iter(line.split(' ').chain(["--json"]));
        serde_json::from_str(&cluster.endpoints.run_ctl_with_retry(&arguments, input).await).unwrap()
    };
    // More than one batch. Members on other domains need no accounts.
    let members = String::from_iter((0..201).map(|number| format!("user{number}@elsewhere.example\n")));
    ctl(&format!("group create {DOMAIN} Team"), "").await;
    for (verb, message, count) in [("add", "Added 201 to \"Team\".", 201), ("remove", "Removed 201 from \"Team\".", 0)]
    {
        assert_eq!(ctl(&format!("group {verb} {DOMAIN} Team --file -"), &members).await["message"], message);
        assert_eq!(ctl(&format!("group show {DOMAIN} Team"), "").await["items"].as_array().unwrap().len(), count);
    }
    let missing = cluster.endpoints.run_ctl(&["--json", "group", "add", DOMAIN, "None", "--file", "-"], "").await;
    assert_eq!(missing.code, Some(1), "{missing:?}");
    assert!(serde_json::from_str::<Value>(&missing.stdout).unwrap()["error"].is_object());

    assert!(ctl("cluster size any --wait", "").await["message"].is_string());
    let arguments = ["--json", "cluster", "size", "9", "--wait", "--timeout", "1s"];
    let timed_out = cluster.endpoints.run_ctl(&arguments, "").await;
    assert!(timed_out.code == Some(1) && timed_out.stderr.contains("timed out"), "{timed_out:?}");
    assert!(serde_json::from_str::<Value>(&timed_out.stdout).unwrap()["message"].is_string());
}
