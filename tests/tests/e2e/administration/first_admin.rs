//! Tests both ways to the first administrator: the set-up link, and the configuration.

use std::path::Path;

use tempfile::NamedTempFile;
use vesta_tests::deployment::{Cluster, PASSWORD, SingleServer};
use vesta_tests::process::{Process, run_vesta, system_program, vesta_binary_path};

use super::{ApiClient, console_url, http_client, server_options};
use crate::fixtures::{restart, start_program};

const ADMIN: &str = "admin@vesta.example";

fn file_with(text: &str) -> NamedTempFile {
    let file = NamedTempFile::new().expect("a file");
    std::fs::write(&file, text).expect("a writable file");
    file
}

fn settings(account: &str, password_file: &Path) -> String {
    format!("administration.first_admin = '{account}'\nadministration.first_admin_password_file = {password_file:?}\n")
}

async fn accepts_form(process: &Process, path: &str, fields: &[(&str, &str)]) -> bool {
    let form = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
    http_client().post(console_url(process) + path).body(form).send().await.expect("a response").status() == 303
}

async fn logs_in(process: &Process, password: &str) -> bool {
    accepts_form(process, "/login", &[("account", ADMIN), ("password", password)]).await
}

#[tokio::test]
async fn setup_link_is_not_logged() {
    let mut server = SingleServer::start_with(&server_options("")).await;
    server.process.wait_for_log("first administrator").await;
    let log = server.process.read_log();
    assert!(!log.contains("token="), "{log}");
    server.process.wait_for_log("console setup").await;
}

#[tokio::test]
async fn terminal_shows_the_setup_link() {
    let directory = tempfile::tempdir().unwrap();
    let config = file_with(
        "clients = { starttls = ['127.0.0.1:0'], direct_tls = [] }\nweb.http = []\n\
         console.http = '127.0.0.1:0'\nadministration.http = '127.0.0.1:0'",
    );
    let serve = format!(
        "exec setpriv --pdeathsig KILL {:?} serve --config {:?} --data {:?}",
        vesta_binary_path(),
        config.path(),
        directory.path()
    );
    let script = system_program("script");
    let log = directory.path().join("screen");
    let mut terminal = start_program("script", &script, &["-qc", &serve, "/dev/null"], &log);
    terminal.wait_for_log("/setup?token=").await;
    let screen = terminal.read_log();
    assert!(screen.split_once(" serves localhost").is_some_and(|(before, _)| !before.contains("INFO")), "{screen}");
}

#[tokio::test]
async fn setup_page_accepts_a_name_without_a_domain() {
    let server = SingleServer::start_with(&server_options("")).await;
    let link = server.endpoints.run_ctl_with_retry(&["console", "setup"], "").await;
    let token = link.trim().split_once('=').unwrap().1;
    let fields = [("token", token), ("account", " Admin "), ("password", PASSWORD), ("repeated", PASSWORD)];
    assert!(accepts_form(&server.process, "/setup", &fields).await);
    assert!(logs_in(&server.process, PASSWORD).await);
}

#[tokio::test]
async fn restart_undoes_no_change_to_the_first_administrator() {
    let file = file_with("initial password\r\n");
    let mut server = SingleServer::start_with(&server_options(&settings("admin", file.path()))).await;
    assert!(logs_in(&server.process, "initial password").await);

    server.endpoints.run_ctl_with_retry(&["user", "passwd", ADMIN], "changed password\n").await;
    restart(&mut server).await;
    assert!(logs_in(&server.process, "changed password").await);

    server.endpoints.run_ctl_with_retry(&["user", "remove", ADMIN], "").await;
    restart(&mut server).await;
    assert!(!logs_in(&server.process, "initial password").await);
    assert!(!server.process.read_log().contains("initial password"));
}

#[tokio::test]
async fn existing_account_is_not_promoted() {
    let file = file_with("short");
    let mut server = SingleServer::start_with(&server_options(&settings(ADMIN, file.path()))).await;
    server.process.wait_for_log("at least 8 characters").await;
    server.endpoints.add_user(ADMIN).await;
    std::fs::write(&file, PASSWORD).unwrap();
    restart(&mut server).await;
    server.process.wait_for_log("exists already; choose another name").await;
    assert!(!logs_in(&server.process, PASSWORD).await);
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn routers_create_and_audit_one_administrator() {
    let file = file_with("initial password");
    let cluster = Cluster::start_with(&server_options(&settings("admin", file.path()))).await;
    let router = &cluster.routers[0].process;
    assert!(logs_in(router, "initial password").await);
    let api = ApiClient::new(router, &cluster.endpoints, "administrator").await;
    let commands = api.get_field_values("/audit", "command").await;
    assert_eq!(commands.iter().filter(|it| *it == "user.add").count(), 1, "{commands:?}");
    assert!(commands.iter().any(|it| it == "role.grant"), "{commands:?}");
}

#[tokio::test]
async fn config_check_refuses_an_unusable_first_administrator() {
    let file = file_with("initial password");
    let usable = settings("admin", file.path());
    let ldap = "[authentication]\nproviders = ['ldap']\nldap = { urls = ['ldaps://127.0.0.1'], base_dn = 'dc=a' }";
    for (config, cause) in [
        ("administration.first_admin = 'admin'".into(), "set both"),
        (settings("", file.path()), "not an account"),
        (settings("admin@other.example", file.path()), "not among the hosts"),
        (format!("{usable}authentication.password_length_min = 20"), "correct the password"),
        (format!("{usable}{ldap}"), "stores no passwords"),
    ] {
        let config = file_with(&config);
        let output = run_vesta(&["config", "check", config.path().to_str().unwrap()], "").await;
        assert!(output.code != Some(0) && output.stderr.contains(cause), "{cause}: {output:?}");
    }
}
