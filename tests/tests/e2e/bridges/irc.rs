//! Tests the IRC bridge against real IRC servers.

use std::net::SocketAddr;
use std::path::Path;

use tokio::net::TcpStream;
use vesta_tests::deployment::{DOMAIN, free_address};
use vesta_tests::http;
use vesta_tests::pki::Ca;
use vesta_tests::process::{Process, system_program};
use vesta_tests::raw::RawConnection;

use super::{
    ROOM, groupchat_xml, launch_system_program, occupant_id, start_bridge, start_server_with_bridge_config,
    wait_for_bridge_status, wait_until_connected, world_writable_directory,
};
use crate::federation::user::{User, to_xml};
use crate::fixtures::{run_ctl, start_program, start_server, wait_until, write_file};
use crate::plugins::online_users;

/// Debian's configuration of ngIRCd, with another address and PID file. It asks no DNS or ident server about its
/// clients.
pub(super) fn stock_ngircd_config(directory: &Path, address: SocketAddr) -> String {
    let stock = std::fs::read_to_string("/etc/ngircd/ngircd.conf").expect("ngIRCd is installed");
    format!(
        "{stock}\n[Global]\nListen = 127.0.0.1\nPorts = {}\nPidFile = {}/pid\n[Options]\nDNS = no\nIdent = no\n",
        address.port(),
        directory.display()
    )
}

pub(super) async fn connect_irc_user(address: SocketAddr, nick: &str) -> RawConnection<TcpStream> {
    let mut irc = RawConnection::connect(address).await;
    irc.send(format!("NICK {nick}\r\nUSER {nick} 0 * :{nick}\r\n")).await;
    irc.read_until(" 001 ").await;
    irc.send("JOIN #Cell\r\n").await;
    irc.read_until(" 366 ").await;
    irc
}

#[tokio::test]
#[ignore = "needs ngIRCd: tests/run --ci"]
async fn irc_bridge_relays_both_ways_and_recovers_from_restarts() {
    let directory = world_writable_directory();
    let plain = free_address(None);
    let tls = free_address(None);
    let path = directory.path();
    let ca = Ca::new(directory.path(), "ca");
    ca.issue_for_loopback(path);
    let config = format!(
        "{}[SSL]\nCertFile = {2}/server.pem\nKeyFile = {2}/server.key\nPorts = {}\n",
        stock_ngircd_config(path, plain),
        tls.port(),
        path.display()
    );
    let arguments = ["--nodaemon", "--config", &write_file(path, "ngircd.conf", &config)];
    let mut ngircd = launch_system_program("ngircd", &arguments, path, tls).await;
    let options = format!(
        "components.listen = ['{}']\n[[bridges.irc]]\ncomponent.domain = 'irc.{DOMAIN}'\nurl = 'ircs://{tls}'\nca_file = {:?}\n\
         line_interval = '20ms'\nlinks = [{{ room = '{ROOM}', channel = '#cell' }}]",
        free_address(None),
        ca.certificate_path
    );
    let mut single = start_server(&options).await;
    wait_for_bridge_status(&single.endpoints, "the missing room to be reported", |it| {
        it["description"].as_str().is_some_and(|it| it.contains("cannot join the room"))
    })
    .await;
    run_ctl(&single.endpoints, &format!("room create {ROOM} --owner prince@{DOMAIN} changesubject=1")).await;
    wait_until_connected(&single.endpoints).await;
    let [mut romeo] = online_users(&single.endpoints, ["romeo"]).await;
    let mut friar = connect_irc_user(plain, "Friar").await;
    romeo.join_room(ROOM, "romeo").await;
    friar.read_until("* romeo has joined").await;
    let from_friar = format!("from='{ROOM}/Friar|irc'");
    romeo.expect_stanza(&["<presence", &from_friar]).await;

    friar.send(b"PRIVMSG #cell :\x0304caf\xe9 <&\x07\r\nPRIVMSG #cell :\x01ACTION prays\x01\r\nTOPIC #cell :Herbs\r\nPRIVMSG xmpp :romeo: psst\r\n").await;
    romeo.expect_stanza(&[&from_friar, ">café &lt;&amp;<"]).await;
    romeo.expect_stanza(&[&from_friar, ">/me prays<"]).await;
    romeo.expect_stanza(&["<subject>Herbs<"]).await;
    romeo.expect_stanza(&[&from_friar, "type='chat'", ">psst<"]).await;

    romeo.send(groupchat_xml("1", &format!("<body>one&#13;QUIT :bye&#10;{}end</body>", "é".repeat(500))));
    romeo.send(groupchat_xml("2", "<body>/me sighs</body>"));
    romeo.send(groupchat_xml("3", "<subject>Love&#10;KICK #cell Friar</subject>"));
    romeo.send(format!("<message to='{ROOM}/Friar|irc' type='chat'><body>a secret</body></message>"));
    let text = friar.read_until("<romeo> a secret\r\n").await;
    for part in [
        ":<romeo> one\r\n",
        ":<romeo> QUIT :bye\r\n",
        "end\r\n",
        ":\u{1}ACTION <romeo> sighs\u{1}",
        ":Love KICK #cell Friar\r\n",
        "PRIVMSG Friar :",
    ] {
        assert!(text.contains(part), "{part} in {text}");
    }
    assert!(
        text.matches('é').count() == 500 && text.lines().all(|it| it.len() <= 510) && !text.contains("prays"),
        "{text}"
    );
    friar.send("NICK Laurence\r\n").await;
    romeo.expect_stanza(&[&from_friar, "type='unavailable'"]).await;
    romeo.expect_stanza(&["<presence", &format!("from='{ROOM}/Laurence|irc'")]).await;

    ngircd.kill().await;
    romeo.expect_stanza(&[&format!("from='{ROOM}/Laurence|irc'"), "type='unavailable'"]).await;
    wait_for_bridge_status(&single.endpoints, "the outage to be reported", |it| it["status"] == "failing").await;
    let _ngircd = launch_system_program("ngircd", &arguments, path, tls).await;
    let mut namesake = connect_irc_user(plain, "romeo").await;
    romeo.expect_stanza(&["<presence", &format!("from='{ROOM}/romeo|irc'")]).await;
    assert_eq!(romeo.unmatched_stanzas.iter().filter(|it| to_xml(it).contains("sighs")).count(), 1);

    single.process.kill().await;
    single.restart().await;
    let mut romeo = User::new_online(single.endpoints.client_config(&romeo.bare_jid, 0)).await;
    romeo.join_room(ROOM, "montague").await;
    romeo.expect_stanza(&["<presence", &format!("from='{ROOM}/romeo|irc'")]).await;
    namesake.send("PRIVMSG #cell :again\r\nPART #cell\r\n").await;
    romeo.expect_stanza(&[">again<"]).await;
    romeo.expect_stanza(&[&format!("from='{ROOM}/romeo|irc'"), "type='unavailable'"]).await;
    assert_eq!(
        http::fetch_metric(
            single.http_address,
            &format!("vesta_bridge_connected{{bridge=\"irc.{DOMAIN}\",side=\"remote\"}}")
        )
        .await,
        Some(1)
    );
}

/// Starts InspIRCd and Atheme, and registers the account `relay`. Also returns the connection that has registered it.
pub(super) async fn start_inspircd_with_account(
    path: &Path,
    clients: SocketAddr,
    extra_config: &str,
) -> (Vec<Process>, RawConnection<TcpStream>) {
    let link = free_address(None);
    let link_port = link.port();
    let modules = ["cap", "ircv3_accounttag", "sasl", "services_account", "spanningtree"]
        .map(|name| format!("<module name=\"{name}\">\n"))
        .concat();
    let config = format!(
        "<server name=\"irc.example\" description=\"test\" id=\"001\" network=\"test\">\n<admin name=\"a\" nick=\"a\" email=\"a@example\">\n\
         <bind address=\"127.0.0.1\" port=\"{}\" type=\"clients\">\n<bind address=\"127.0.0.1\" port=\"{link_port}\" type=\"servers\">\n\
         <connect allow=\"*\" resolvehostnames=\"no\" useident=\"no\" localmax=\"20\" globalmax=\"20\">\n{modules}\
         <link name=\"services.example\" ipaddr=\"127.0.0.1\" port=\"{link_port}\" allowmask=\"127.0.0.0/8\" sendpass=\"link\" recvpass=\"link\">\n\
         <uline server=\"services.example\">\n<sasl target=\"services.example\" requiressl=\"no\">\n{extra_config}",
        clients.port()
    );
    let arguments =
        ["--nofork", "--nopid", "--runasroot", "--nolog", "--config", &write_file(path, "inspircd.conf", &config)];
    let inspircd = launch_system_program("inspircd", &arguments, path, clients).await;
    let modules = [
        "protocol/inspircd",
        "backend/opensex",
        "crypto/pbkdf2v2",
        "nickserv/main",
        "nickserv/identify",
        "nickserv/register",
        "saslserv/main",
        "saslserv/plain",
    ];
    let config = format!(
        "{}serverinfo {{ name = \"services.example\"; desc = \"test\"; numeric = \"00A\"; recontime = 10; netname = \"test\"; adminname = \"a\"; \
         adminemail = \"a@example.com\"; registeremail = \"a@example.com\"; auth = none; casemapping = rfc1459; }};\n\
         uplink \"irc.example\" {{ host = \"127.0.0.1\"; port = {link_port}; password = \"link\"; }};\n\
         nickserv {{ nick = \"NickServ\"; user = \"n\"; host = \"services.example\"; real = \"n\"; }};\n\
         saslserv {{ nick = \"SaslServ\"; user = \"s\"; host = \"services.example\"; real = \"s\"; }};\n",
        modules.map(|name| format!("loadmodule \"modules/{name}\";\n")).concat()
    );
    let config = write_file(path, "atheme.conf", &config);
    let data = path.display().to_string();
    let pid = write_file(path, "pid", "");
    let log = write_file(path, "services.log", "");
    write_file(path, "services.db", "DBV 12\n");
    let atheme = system_program("atheme-services").display().to_string();
    let arguments = [
        "--user",
        "--map-user=1000",
        "--map-group=1000",
        &atheme,
        "-n",
        "-c",
        &config,
        "-D",
        &data,
        "-p",
        &pid,
        "-l",
        &log,
    ];
    let atheme = start_program("atheme", &system_program("unshare"), &arguments, &path.join("atheme.log"));
    let mut owner = connect_irc_user(clients, "relay").await;
    Box::pin(wait_until("the services", async || {
        owner.send("ISON NickServ\r\nPING :asked\r\n").await;
        owner.read_until(":asked").await.contains(":NickServ")
    }))
    .await;
    owner.send("PRIVMSG NickServ :REGISTER sesame-1234 a@example.com\r\n").await;
    owner.read_until("registered").await;
    (vec![inspircd, atheme], owner)
}

#[tokio::test]
#[ignore = "needs root, InspIRCd, Atheme: tests/run --full bridges"]
async fn the_bridge_logs_in_with_sasl() {
    let directory = world_writable_directory();
    let clients = free_address(None);
    let (_processes, mut owner) = start_inspircd_with_account(directory.path(), clients, "").await;
    let (single, file) = start_server_with_bridge_config(
        "irc",
        &format!("url = 'irc://{clients}'\naccount = 'relay'\npassword = 'wrong'"),
    )
    .await;
    let mut bridge = start_bridge("irc", &file);
    wait_for_bridge_status(&single.endpoints, "the refusal", |it| {
        it["description"].as_str().is_some_and(|it| it.contains("the login is refused"))
    })
    .await;
    bridge.kill().await;
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap().replace("wrong", "sesame-1234")).unwrap();
    let _bridge = start_bridge("irc", &file);
    wait_until_connected(&single.endpoints).await;
    owner.send("WHOIS xmpp\r\n").await;
    assert!(owner.read_until(" 318 ").await.contains("xmpp relay :is logged in as"));
}

#[tokio::test]
#[ignore = "needs root, InspIRCd, Atheme: tests/run --full bridges"]
async fn occupant_id_follows_the_services_account() {
    let directory = world_writable_directory();
    let clients = free_address(None);
    let (_processes, mut owner) = start_inspircd_with_account(directory.path(), clients, "").await;
    let keys = format!("url = 'irc://{clients}'\nlinks = [{{ room = '{ROOM}', channel = '#cell' }}]");
    let (single, file) = start_server_with_bridge_config("irc", &keys).await;
    let [mut romeo] = online_users(&single.endpoints, ["romeo"]).await;
    romeo.join_room(ROOM, "romeo").await;
    let _bridge = start_bridge("irc", &file);
    romeo.expect_stanza(&["<presence", "/relay|irc'"]).await;
    owner.send("PRIVMSG #cell :first\r\nQUIT\r\n").await;
    let owners_id = occupant_id(&romeo.expect_stanza(&[">first<"]).await);
    romeo.expect_stanza(&["/relay|irc'", "type='unavailable'"]).await;

    // This user has the same nickname and mask.
    let mut next_user = connect_irc_user(clients, "relay").await;
    next_user.send("PRIVMSG #cell :not logged in\r\n").await;
    assert_ne!(occupant_id(&romeo.expect_stanza(&[">not logged in<"]).await), owners_id);
    next_user.send("PRIVMSG NickServ :IDENTIFY sesame-1234\r\n").await;
    next_user.read_until(" 900 ").await;
    next_user.send("PRIVMSG #cell :identified\r\n").await;
    assert_eq!(occupant_id(&romeo.expect_stanza(&["/relay|irc'", ">identified<"]).await), owners_id);
}
