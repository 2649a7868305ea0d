//! Tests logins of clients built on other libraries: go-sendxmpp (go-xmpp), libstrophe, and slixmpp with passwords that
//! SASLprep changes.

use tokio::process::Command;
use vesta_client::xmpp::ns;
use vesta_tests::deployment::{DOMAIN, Endpoints, PASSWORD, SingleServer};
use vesta_tests::player::TestClient;
use vesta_tests::with_timeout;

use crate::fixtures::test_source_path;

/// SASLprep changes the micro sign, the ligature and the fraction.
const SASLPREP_SENSITIVE_PASSWORD: &str = "5\u{b5}m-\u{fb01}ve \u{bd}";

async fn run_to_success(command: &mut Command) {
    let output = with_timeout("the program to end", command.kill_on_drop(true).output())
        .await
        .expect("tests/support/install has installed it");
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Checks that an external client can send Juliet a message over STARTTLS and direct TLS, with each password. `client`
/// builds the command from: whether TLS is direct, the port, the sender, the password and the body.
async fn assert_client_can_send(access: &Endpoints, client: impl Fn(bool, u16, &str, &str, &str) -> Command) {
    access.add_user(&format!("juliet@{DOMAIN}")).await;
    let mut juliet =
        TestClient::new_online("juliet", access.client_config(&format!("juliet@{DOMAIN}/balcony"), 0)).await;
    for (name, password) in [("romeo", PASSWORD), ("tybalt", SASLPREP_SENSITIVE_PASSWORD)] {
        let sender = format!("{name}@{DOMAIN}");
        access.run_ctl_with_retry(&["user", "add", &sender], &format!("{password}\n")).await;
        for (is_direct, port) in
            [(false, access.starttls_addresses[0].port()), (true, access.direct_tls_addresses[0].port())]
        {
            let body = format!("from {name} by port {port}");
            run_to_success(&mut client(is_direct, port, &sender, password, &body)).await;
            let message = juliet.wait_for("the message", |it| it.name() == "message").await;
            assert_eq!(message.child(ns::CLIENT, "body").map(|it| it.text().trim().to_owned()), Some(body));
        }
    }
}

/// go-sendxmpp sends a line feed after every element.
#[tokio::test]
#[ignore = "needs go-sendxmpp: tests/run --ci"]
async fn go_sendxmpp_logs_in_and_sends() {
    let single = SingleServer::start().await;
    let client = |is_direct: bool, port: u16, sender: &str, password: &str, body: &str| {
        let message = single.directory().join("message");
        std::fs::write(&message, body).expect("a writable directory");
        let mut command = Command::new("go-sendxmpp");
        command.env("HOME", single.directory()).env("SSL_CERT_FILE", &single.endpoints.certificate.certificate_path);
        command.args(["-u", sender, "-p", password, "-j", &format!("127.0.0.1:{port}"), "-m"]).arg(message);
        command.args(is_direct.then_some("--tls")).arg(format!("juliet@{DOMAIN}"));
        command
    };
    assert_client_can_send(&single.endpoints, client).await;
}

#[tokio::test]
#[ignore = "needs libstrophe: tests/run --ci"]
async fn libstrophe_logs_in_and_sends() {
    let single = SingleServer::start().await;
    let program = single.directory().join("send");
    let mut compiler = Command::new("cc");
    compiler
        .args(["-Wall", "-Wextra", "-Werror"])
        .arg(test_source_path("support/clients/libstrophe/send.c"))
        .args(["-lstrophe", "-o"]);
    run_to_success(compiler.arg(&program)).await;
    let client = |is_direct: bool, port: u16, sender: &str, password: &str, body: &str| {
        let mut command = Command::new(&program);
        command.args([if is_direct { "tls" } else { "starttls" }, &port.to_string()]);
        command.arg(&single.endpoints.certificate.certificate_path).args([
            sender,
            password,
            &format!("juliet@{DOMAIN}"),
            body,
        ]);
        command
    };
    assert_client_can_send(&single.endpoints, client).await;
}

#[tokio::test]
#[ignore = "needs slixmpp: tests/run --ci"]
async fn slixmpp_logs_in_with_every_password_that_is_accepted() {
    let single = SingleServer::start().await;
    let python = crate::slixmpp::python_path().await;
    let passwords = [
        SASLPREP_SENSITIVE_PASSWORD,
        "\u{ff50}\u{ff41}ss\u{3000}x\u{b2}",
        "cafe\u{301}\u{a0}\u{2122} \u{1f511}",
        "שלום",
    ];
    for (number, password) in passwords.into_iter().enumerate() {
        let account = format!("user{number}@{DOMAIN}");
        single.endpoints.run_ctl_with_retry(&["user", "add", &account], &format!("{password}\n")).await;
        let mut command = Command::new(&python);
        command
            .arg(test_source_path("support/clients/slixmpp/login.py"))
            .arg(single.endpoints.starttls_addresses[0].port().to_string());
        run_to_success(command.arg(&single.endpoints.certificate.certificate_path).args([&account, password])).await;
    }
    let refused = single.endpoints.run_ctl(&["user", "add", &format!("mixed@{DOMAIN}")], "שלום123\n").await;
    assert!(refused.stderr.contains("SASLprep"), "{}", refused.stderr);
}
