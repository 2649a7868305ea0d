//! Tests that command output escapes user-supplied text (threat T60).

use serde_json::Value;
use vesta_tests::deployment::{DOMAIN, SingleServer};
use vesta_tests::process::run_vesta;
use vesta_tests::run_async_test;

const TEXT_WITH_CONTROLS: &str = "a\nforged\trow\u{9b}2J\u{202e}\u{2028}z";
const ESCAPED_TEXT: &str = r"a\nforged\trow\u{9b}2J\u{202e}\u{2028}z";

fn assert_escaped(output: &str) {
    assert!(!output.contains(['\u{9b}', '\u{202e}', '\u{2028}']) && !output.contains("\nforged"), "{output:?}");
}

#[test]
fn user_text_cannot_forge_rows_or_inject_terminal_escapes() {
    run_async_test(async {
        let server = SingleServer::start().await;
        let ctl = async |arguments: &[&str]| server.endpoints.run_ctl_with_retry(arguments, "").await;
        let (service, owner) = (format!("rooms.{DOMAIN}"), format!("romeo@{DOMAIN}"));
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
    });
}

#[test]
fn an_import_report_escapes_imported_text() {
    run_async_test(async {
        let directory = tempfile::tempdir().unwrap();
        let (file, data) = (directory.path().join("users.csv"), directory.path().join("data"));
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
    });
}
