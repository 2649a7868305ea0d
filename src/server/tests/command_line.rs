//! Tests the binary's command-line output by running it as a child process. No server is started.

use std::path::Path;
use std::process::{Command, Output};

fn run_vesta(arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_vesta"));
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("VESTA_")) {
        command.env_remove(name);
    }
    command.args(arguments).output().expect("vesta starts")
}

fn to_text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn write_file(file: &Path, content: &str) -> String {
    std::fs::write(file, content).expect("a writable directory");
    file.to_str().expect("a plain path").to_owned()
}

#[test]
fn configuration_errors_state_the_remedy() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("vesta.toml");
    for (content, expected) in [
        ("limits.stanzas = \"1 MiB\"", "limits.stanza"),
        ("limits.stanza = \"lots\"", "with a unit"),
        ("[[hosts]]\ndomian = \"a.example\"", "domain"),
        ("this is not TOML", "not valid TOML"),
    ] {
        let refused = run_vesta(&["config", "check", &write_file(&file, content)]);
        let errors = to_text(&refused.stderr);
        assert_eq!(refused.status.code(), Some(78), "{content}: {errors}");
        assert!(errors.starts_with("vesta: ") && errors.contains(expected), "{content}: {errors}");
    }
}

#[test]
fn config_check_takes_the_config_flag_and_reports_missing_certificate_files() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("vesta.toml");
    let good = run_vesta(&["config", "check", "--config", &write_file(&file, "clients.resume_within = '5m'")]);
    assert_eq!(good.status.code(), Some(0), "{}", to_text(&good.stderr));
    for (content, key) in [
        ("[[hosts]]\ncertificate = '/missing/a.pem'\nkey = '/missing/a.key'", "hosts.certificate"),
        ("cluster.authority = '/missing/a.pem'", "cluster.ca"),
        ("storage.password_file = '/missing/a.pem'", "storage.password_file"),
    ] {
        let refused = run_vesta(&["config", "check", "--config", &write_file(&file, content)]);
        let errors = to_text(&refused.stderr);
        assert_eq!(refused.status.code(), Some(78), "{errors}");
        assert!(errors.contains(key) && errors.contains("/missing/a.pem"), "{errors}");
    }
}

#[test]
fn ctl_help_sorts_the_commands_and_sets_the_connection_options_apart() {
    let help = to_text(&run_vesta(&["ctl", "--help"]).stdout);
    let commands = help.lines().skip_while(|line| *line != "Commands:").take_while(|line| !line.is_empty());
    let names = commands.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let names = Vec::from_iter(names.filter(|name| !["", "help"].contains(name)));
    assert!(names.contains(&"status") && names.is_sorted(), "{help}");
    let help = to_text(&run_vesta(&["ctl", "room", "create", "--help"]).stdout);
    let (own, connection) = help.split_once("Connection options:").expect("a heading");
    assert!(!own.contains("--data") && connection.contains("--data") && !connection.contains("--title"), "{help}");
}

#[test]
fn printed_default_passes_config_check() {
    let directory = tempfile::tempdir().expect("a directory");
    let default = to_text(&run_vesta(&["config", "print-default"]).stdout);
    let checked = run_vesta(&["config", "check", &write_file(&directory.path().join("vesta.toml"), &default)]);
    assert_eq!(checked.status.code(), Some(0), "{}", to_text(&checked.stderr));
}

#[test]
fn cluster_role_reports_its_missing_configuration_key() {
    let directory = tempfile::tempdir().expect("a directory");
    let config = write_file(&directory.path().join("vesta.toml"), "administration.http = \"127.0.0.1:0\"");
    let data = directory.path().join("data");
    let data = data.to_str().expect("a plain path");
    for role in ["session-router", "connection-manager"] {
        let refused = run_vesta(&[role, "--data", data, "--config", &config]);
        let errors = to_text(&refused.stderr);
        assert_eq!(refused.status.code(), Some(78), "{errors}");
        assert!(errors.contains("vesta: cluster."), "{errors}");
    }
}

#[test]
fn ctl_error_says_where_it_looked_for_the_server() {
    let directory = tempfile::tempdir().expect("a directory");
    let refused =
        run_vesta(&["ctl", "--data", directory.path().to_str().expect("a plain path"), "user", "list", "a.example"]);
    let errors = to_text(&refused.stderr);
    assert_eq!(refused.status.code(), Some(1), "{errors}");
    assert!(errors.contains("--data") && errors.contains("--address"), "{errors}");
}

#[test]
fn migration_with_the_database_in_a_variable_reports_only_its_own_error() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut command = Command::new(env!("CARGO_BIN_EXE_vesta"));
    command.arg("migrate").env_clear().env("VESTA_STORAGE_URL_FILE", "missing-url").current_dir(&directory);
    let errors = to_text(&command.output().expect("vesta starts").stderr);
    assert!(errors.contains("missing-url") && !errors.contains("--config"), "{errors}");
}

#[test]
fn ctl_reports_an_unreadable_data_directory() {
    let refused = run_vesta(&["ctl", "--data", "/dev/null", "user", "list", "a.example"]);
    let errors = to_text(&refused.stderr);
    assert!(errors.contains("cannot read /dev/null"), "{errors}");
}

#[cfg(not(feature = "bridges"))]
#[test]
fn build_without_bridges_accepts_only_an_empty_table() {
    let directory = tempfile::tempdir().expect("a directory");
    let check = |content| run_vesta(&["config", "check", &write_file(&directory.path().join("vesta.toml"), content)]);
    assert!(check("[bridges]\nirc = []").status.success());
    for refused in
        [check("[[bridges.irc]]\nserver = \"irc.example\""), run_vesta(&["bridge", "irc", "--config", "a.toml"])]
    {
        let errors = to_text(&refused.stderr);
        assert!(!refused.status.success() && errors.contains("without the Cargo feature `bridges`"), "{errors}");
    }
}

#[cfg(not(feature = "importers"))]
#[test]
fn build_without_importers_names_the_feature() {
    for source in ["openfire", "xep0227"] {
        let refused = run_vesta(&["import", source, "-"]);
        let errors = to_text(&refused.stderr);
        assert!(!refused.status.success() && errors.contains("without the Cargo feature `importers`"), "{errors}");
    }
}

#[test]
fn certificates_are_issued_by_a_ca_and_never_overwritten() {
    use std::os::unix::fs::PermissionsExt;
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().to_str().expect("a plain path");
    let create_ca = ["certificates", "authority", "--out", path];
    assert_eq!(run_vesta(&create_ca).status.code(), Some(0));
    assert_ne!(run_vesta(&create_ca).status.code(), Some(0), "the CA was overwritten");
    let issue =
        ["certificates", "issue", "--role", "session-router", "--name", "r1", "--authority", path, "--out", path];
    assert_eq!(run_vesta(&issue).status.code(), Some(0));
    let certificate = || std::fs::read(directory.path().join("r1.pem")).expect("a certificate");
    let first = certificate();
    assert_eq!(run_vesta(&[&issue[..], &["--if-missing"]].concat()).status.code(), Some(0));
    assert_eq!(certificate(), first);
    let key = std::fs::metadata(directory.path().join("r1.key")).expect("a key");
    assert_eq!(key.permissions().mode() & 0o777, 0o600);
}
