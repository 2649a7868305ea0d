//! Tests the client library's example programs and `vesta send`.

use vesta_client::files::Options;
use vesta_client::pubsub::Change;
use vesta_client::xmpp::Element;
use vesta_client::xmpp::PresenceType::Available;
use vesta_client::xmpp::StanzaType::Presence;
use vesta_client::xmpp::payload::muc::join::Join;
use vesta_tests::deployment::{DOMAIN, PASSWORD, free_address};
use vesta_tests::poll_until;
use vesta_tests::process::{Process, ProcessOptions, run_program, run_vesta_with_env, vesta_binary_path};

use super::apis::next_chat;
use super::next_item;
use super::server::{Server, User};
use crate::fixtures::{start_program, write_file};

fn certificate_path(server: &Server) -> String {
    server.certificate_path().display().to_string()
}

/// Starts an example as Juliet.
pub fn start_example(server: &Server, name: &str, arguments: &[&str]) -> Process {
    let login =
        [format!("juliet@{DOMAIN}"), PASSWORD.into(), server.starttls_address.to_string(), certificate_path(server)];
    let environment =
        ["XMPP_ACCOUNT", "XMPP_PASSWORD", "XMPP_SERVER", "XMPP_CA"].map(String::from).into_iter().zip(login).collect();
    let program = vesta_tests::process::profile_directory().join("examples").join(name);
    let log = server.vesta_server().directory().join(format!("{name}.log"));
    Process::start_program(
        name,
        &program,
        arguments,
        &log,
        &ProcessOptions { environment, ..ProcessOptions::default() },
    )
}

/// Checks that the bot echoes a message, which is stored offline until the bot logs in.
async fn assert_bot_echoes(server: &Server, start: impl FnOnce(&[&str]) -> Process, romeo: &User) {
    let mut messages = romeo.messages();
    romeo.chat(server.jid("juliet@"), "Hello").await.expect("a session");
    let _bot = start(&[
        &format!("juliet@{DOMAIN}"),
        PASSWORD,
        "127.0.0.1",
        &server.starttls_address.port().to_string(),
        &certificate_path(server),
    ]);
    assert_eq!(next_chat(&mut messages).await.body.as_deref(), Some("Hello"));
}

#[tokio::test]
async fn the_examples_run() {
    let listen = free_address(None);
    let server = Server::start_vesta(&format!(
        "components = {{ listen = ['{listen}'], external = [{{ domain = 'loud.{DOMAIN}', secret = 'hush' }}] }}"
    ))
    .await;
    let (romeo, juliet) = server.log_in_romeo_and_juliet().await;
    juliet.close().await;
    assert_bot_echoes(&server, |arguments| start_example(&server, "echo_bot", arguments), &romeo).await;

    let address = server.jid("garden@rooms.");
    let mut messages = romeo.messages();
    let room = romeo.join(&address.to_bare(), "Romeo", Join::default()).await.unwrap();
    room.set_options(&[]).await.unwrap();
    let mut joins = romeo.stanzas(|it| {
        it.kind == Presence(Available) && it.from.as_ref().is_some_and(|from| from.as_str().ends_with("/Bot"))
    });
    let _bot = start_example(&server, "room_bot", &[address.as_str()]);
    next_item(&mut joins).await;
    room.send("!ping").await.unwrap();
    while next_item(&mut messages).await.body.as_deref() != Some("pong") {}

    let mut offers = romeo.file_offers();
    let mut received = Vec::new();
    let mut sender = start_example(
        &server,
        "send_file",
        &[romeo.jid.as_str(), &write_file(server.vesta_server().directory(), "letter", "Dear Romeo")],
    );
    next_item(&mut offers).await.accept(&mut received, &Options::default()).await.unwrap();
    assert!(received == b"Dear Romeo" && sender.wait_for_exit().await.success());

    let mut readings = romeo.notifications("load");
    let service = server.jid("pubsub.");
    let _sensor = start_example(&server, "pubsub_sensor", &[service.as_str(), "load"]);
    poll_until("the node", async || romeo.node(service.clone(), "load").subscribe().await.ok()).await;
    assert!(
        matches!(next_item(&mut readings).await.change, Change::Published(it) if it.payload.as_ref().map(Element::name) == Some("load"))
    );

    let _component = start_example(
        &server,
        "component",
        &[server.jid("loud.").as_str(), "hush", "127.0.0.1", &listen.port().to_string()],
    );
    poll_until("the component", async || romeo.ping(Some(server.jid("loud."))).await.ok()).await;
    romeo.chat(server.jid("a@loud."), "Hello").await.unwrap();
    assert_eq!(next_chat(&mut messages).await.body.as_deref(), Some("HELLO"));
}

#[tokio::test]
#[ignore = "compiles a project: tests/run --full library"]
async fn the_tutorials_bot_builds_from_a_git_url() {
    let project = tempfile::tempdir().unwrap();
    let root = std::fs::canonicalize(concat!(env!("CARGO_MANIFEST_DIR"), "/..")).unwrap();
    let manual = std::fs::read_to_string(root.join("docs/developers/client.md")).unwrap();
    let dependencies = manual
        .split("```toml\n")
        .nth(1)
        .unwrap()
        .split("```")
        .next()
        .unwrap()
        .replace("REPOSITORY_URL", &format!("file://{}", root.display()));
    let manifest = write_file(
        project.path(),
        "Cargo.toml",
        &format!("[package]\nname = 'bot'\nedition = '2024'\n[[bin]]\nname = 'bot'\npath = 'main.rs'\n{dependencies}"),
    );
    std::fs::copy(root.join("src/client/examples/echo_bot.rs"), project.path().join("main.rs")).unwrap();
    let target = vesta_binary_path().with_file_name("tutorial");
    run_program("cargo", &["build", "--quiet", "--manifest-path", &manifest, "--target-dir", target.to_str().unwrap()])
        .await;
    let server = Server::start_vesta("").await;
    let (romeo, juliet) = server.log_in_romeo_and_juliet().await;
    let log = project.path().join("log");
    juliet.close().await;
    assert_bot_echoes(&server, |arguments| start_program("bot", &target.join("debug/bot"), arguments, &log), &romeo)
        .await;
}

#[tokio::test]
async fn vesta_send_delivers_or_reports_the_cause() {
    let server = Server::start_vesta("").await;
    let (romeo, _) = server.log_in_romeo_and_juliet().await;
    let from = format!("juliet@{DOMAIN}");
    let at = server.starttls_address.to_string();
    let ca = certificate_path(&server);
    let login = ["send", "--from", &from, "--server", &at, "--ca", &ca];
    let send = async |password: &str, arguments: &[&str], input: &str| {
        run_vesta_with_env(&[("XMPP_PASSWORD", password)], &[&login, arguments].concat(), input).await
    };
    let mut messages = romeo.messages();
    let mut offers = romeo.file_offers();
    let mut received = Vec::new();
    let to = romeo.account.as_str();
    send(PASSWORD, &[to], "\u{feff}<disk>\r\n\u{1b}full\n").await.expect_success();
    assert_eq!(next_chat(&mut messages).await.body.as_deref(), Some("<disk>\nfull"));
    let letter = write_file(server.vesta_server().directory(), "letter", "Dear Romeo");
    let arguments = [romeo.jid.as_str(), "--file", &letter];
    let (sent, accepted) = tokio::join!(send(PASSWORD, &arguments, ""), async {
        next_item(&mut offers).await.accept(&mut received, &Options::default()).await
    });
    assert_eq!((sent.code, accepted.unwrap(), &received[..]), (Some(0), (), &b"Dear Romeo"[..]));
    let room = romeo.join(&server.jid("garden@rooms.").to_bare(), "Romeo", Join::default()).await.unwrap();
    room.set_options(&[]).await.unwrap();
    send(PASSWORD, &[room.jid().as_str(), "--nick", "Cron", "Done"], "").await.expect_success();
    while next_item(&mut messages).await.body.as_deref() != Some("Done") {}
    let mistyped = server.jid("gardne@rooms.");
    let failures: [(&str, &[&str], &str); 5] = [
        ("wrong", &[to, "Hello"], "not-authorized"),
        (PASSWORD, &[to], "the text is empty"),
        (PASSWORD, &[to, "--file", "missing.txt"], "missing.txt"),
        (PASSWORD, &[room.jid().as_str(), "Hello", "--nick", "Romeo"], "conflict"),
        (PASSWORD, &[mistyped.as_str(), "Hello", "--nick", "Cron"], "does not exist"),
    ];
    for (password, arguments, cause) in failures {
        let output = send(password, arguments, "").await;
        assert!(output.code != Some(0) && output.stderr.contains(cause), "{output:?}");
    }
}

#[tokio::test]
async fn vesta_send_uploads_a_file_for_an_account() {
    let https = free_address(None);
    let directory = tempfile::tempdir().unwrap();
    let issued =
        vesta_tests::deployment::Certificate::generate_for(directory.path(), vec![DOMAIN.into(), "127.0.0.1".into()]);
    let ca = issued.certificate_path.display().to_string();
    let key = issued.key_path.display().to_string();
    let settings = format!(
        "web.https = ['{https}']\nweb.public_url = 'https://{https}'\nhosts = [{{ domain = '{DOMAIN}', certificate = '{ca}', key = '{key}' }}]"
    );
    let mut single =
        vesta_tests::deployment::SingleServer::start_with(&vesta_tests::deployment::Options::with_overrides(&settings))
            .await;
    let account = format!("romeo@{DOMAIN}");
    let letter = write_file(directory.path(), "letter.txt", "Dear Romeo");
    single.endpoints.certificate = issued;
    single.endpoints.add_user(&account).await;
    let romeo = User::new_online(single.endpoints.client_config(&account, 0)).await;
    let at = single.endpoints.starttls_addresses[0].to_string();
    let mut received = Vec::new();
    let mut messages = romeo.messages();
    let password = write_file(directory.path(), "password", &format!("{PASSWORD}\n"));
    run_vesta_with_env(
        &[],
        &[
            "send",
            &account,
            "--from",
            &account,
            "--password-file",
            &password,
            "--server",
            &at,
            "--ca",
            &ca,
            "--file",
            &letter,
        ],
        "",
    )
    .await
    .expect_success();
    romeo
        .download(&next_chat(&mut messages).await.attachment.unwrap(), 100, &mut received, &Options::default())
        .await
        .unwrap();
    assert_eq!(received, b"Dear Romeo");
}

/// The configuration is that of a first run, except for the ports.
#[tokio::test]
async fn upload_over_https_works_with_the_ca_generated_on_first_run() {
    let directory = tempfile::tempdir().unwrap();
    let [starttls, http, https, console, health] = [(); 5].map(|()| free_address(None));
    let settings = format!(
        "clients = {{ starttls = ['{starttls}'], direct_tls = [] }}\nweb = {{ http = ['{http}'], https = ['{https}'] }}\n\
         console.http = '{console}'\nadministration.http = '{health}'"
    );
    let config = write_file(directory.path(), "vesta.toml", &settings);
    let data = directory.path().join("data");
    let data = data.to_str().unwrap();
    let log = directory.path().join("log");
    let mut server =
        Process::start("vesta", &["serve", "--data", data, "--config", &config], &log, &ProcessOptions::default());
    server.wait_for_log("Add two users").await;
    let ca = format!("{data}/certificates/localhost.ca.pem");
    assert!(server.read_log().contains(&format!("    {ca}\n")), "{}", server.read_log());
    run_vesta_with_env(&[], &["ctl", "--data", data, "user", "add", "romeo@localhost"], &format!("{PASSWORD}\n"))
        .await
        .expect_success();

    let trust = vesta_client::Trust::only_pem(&std::fs::read(&ca).unwrap()).unwrap();
    let config = vesta_client::Config::new("romeo@localhost", PASSWORD).unwrap().with_trust(trust);
    let romeo =
        User::new_online(config.with_server("127.0.0.1", starttls.port(), vesta_client::Security::StartTls)).await;
    let mut messages = romeo.messages();
    let letter = write_file(directory.path(), "letter", "Dear");
    let at = starttls.to_string();
    let send =
        ["send", "--from", "romeo@localhost", "--server", &at, "--ca", &ca, "romeo@localhost", "--file", &letter];
    run_vesta_with_env(&[("XMPP_PASSWORD", PASSWORD)], &send, "").await.expect_success();
    let link = next_item(&mut messages).await.body.unwrap();
    assert!(link.starts_with(&format!("https://localhost:{}/upload/", https.port())), "{link}");
}
