//! Tests that the IRC bridge obeys the rules of servers and channels, and reports what they refuse.

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use vesta_tests::deployment::{DOMAIN, SingleServer, free_address};
use vesta_tests::process::Process;
use vesta_tests::{http, with_timeout};

use super::irc::{connect_irc_user, stock_ngircd_config};
use super::{
    ROOM, groupchat_text, launch_system_program, occupant_id, start_bridge, start_server_as_in_manual,
    start_server_with_bridge_config, start_server_with_limits, wait_for_row, wait_until_connected,
    world_writable_directory,
};
use crate::federation::user::{User, to_xml};
use crate::fixtures::{run_ctl, write_file};
use crate::plugins::online_users;

#[tokio::test]
#[ignore = "waits for flood limits; needs ngIRCd: tests/run --full bridges"]
async fn manual_works_with_stock_ngircd_and_senders_learn_of_refusals() {
    let directory = world_writable_directory();
    let address = free_address(None);
    let config = write_file(directory.path(), "ngircd.conf", &stock_ngircd_config(directory.path(), address));
    let _ngircd =
        launch_system_program("ngircd", &["--nodaemon", "--config", &config], directory.path(), address).await;
    let mut friar = connect_irc_user(address, "Friar").await;
    friar.send("JOIN #garden\r\n").await;
    friar.read_until(" 366 ").await;
    let single = start_server_as_in_manual("irc", &[("ircs://irc.example.net", &format!("irc://{address}"))]).await;
    let access = &single.endpoints;
    wait_until_connected(access).await;
    let [mut romeo] = online_users(access, ["romeo"]).await;
    romeo.join_room(ROOM, "romeo").await;
    romeo.send(groupchat_text("hello"));
    friar.read_until("PRIVMSG #garden :<romeo> hello").await;

    friar.send("MODE #garden +m\r\n").await;
    friar.read_until("#garden +m").await;
    romeo.send(groupchat_text("two\nlines"));
    romeo.expect_stanza(&["type='chat'", "was not relayed", "Cannot send to channel"]).await;
    wait_for_row(access, "links", &[("status", "failing"), ("sent", "1"), ("dropped", "1")]).await;
    let labels = format!("bridge=\"irc.{DOMAIN}\",link=\"{ROOM} #garden\"");
    let metric = async |name: String| http::fetch_metric(single.http_address, &name).await;
    assert_eq!(metric(format!("vesta_bridge_link_up{{{labels}}}")).await, Some(0));
    assert_eq!(metric(format!("vesta_bridge_dropped_messages_total{{{labels},reason=\"refused\"}}")).await, Some(1));
    friar.send("MODE #garden +v relay\r\n").await;
    friar.read_until("+v relay").await;
    romeo.send(groupchat_text("voiced"));
    wait_for_row(access, "links", &[("status", "connected"), ("last_error", "Cannot send")]).await;

    friar.send("MODE #garden +i\r\nKICK #garden relay :enough\r\n").await;
    wait_for_row(access, "links", &[("status", "failing")]).await;
    romeo.send(groupchat_text("anyone?"));
    romeo.expect_stanza(&["was not relayed", "not in #garden"]).await;
    friar.send("INVITE relay #garden\r\n").await;
    wait_until_connected(access).await;

    let ban = format!(
        "<query xmlns='http://jabber.org/protocol/muc#admin'><item affiliation='outcast' jid='friar@irc.{DOMAIN}'/></query>"
    );
    romeo.send_iq(&format!("type='set' to='{ROOM}'"), &ban).await;
    friar.send("PRIVMSG #garden :banished\r\n").await;
    friar.read_until("NOTICE Friar :Your message was not relayed").await;

    // A second bridge has a long nickname, and no invitation.
    let keys =
        format!("url = 'irc://{address}'\nnick = 'garden-relay'\nlinks = [{{ room = '{ROOM}', channel = '#garden' }}]");
    let (other, file) = start_server_with_bridge_config("irc", &keys).await;
    let _bridge = start_bridge("irc", &file);
    wait_for_row(&other.endpoints, "list", &[("description", "#garden: cannot join"), ("last_error", "as garden-re")])
        .await;
}

/// Reads up to a line that begins with `start`, and answers it.
async fn answer(server: &mut BufReader<TcpStream>, start: &str, reply: &str) -> String {
    let mut line = String::new();
    while !line.starts_with(start) {
        line.clear();
        assert!(with_timeout(start, server.read_line(&mut line)).await.expect("a line") > 0, "closed before {start}");
    }
    server.write_all(reply.as_bytes()).await.expect("an open connection");
    line
}

#[tokio::test]
async fn announced_case_mapping_and_lengths_are_obeyed_and_notices_are_limited() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let keys = format!(
        "url = 'irc://{}'\nnick = 'a-very-long-nick'\nburst = 100\nannounce_joins = false\nlinks = [{{ room = '{ROOM}', channel = '#a[1]' }}]",
        listener.local_addr().unwrap()
    );
    let (single, file) = start_server_with_bridge_config("irc", &keys).await;
    let _bridge = start_bridge("irc", &file);
    let server = &mut BufReader::new(listener.accept().await.unwrap().0);
    answer(server, "USER", "432 * a-very-long-nick :Too long\r\n").await;
    answer(server, "NICK a-very-lo\r", "433 * a-very-lo :In use\r\n").await;
    let welcome = "001 a-very-l1 :Hi\r\n005 a-very-l1 CASEMAPPING=rfc1459 NICKLEN=11 LINELEN=300 PREFIX=(Yo)!@ :are supported\r\n";
    answer(server, "NICK a-very-l1\r", welcome).await;
    answer(server, "JOIN", ":a-very-l1!u@h JOIN #A{1}\r\n353 a-very-l1 = #A{1} :!Ann[m]\r\n").await;
    wait_until_connected(&single.endpoints).await;
    let [mut romeo] = online_users(&single.endpoints, ["romeo"]).await;
    romeo.join_room(ROOM, "romeo").await;
    answer(server, "NICK a-very-long\r", ":ann{m}!u@h PRIVMSG #a{1} :folded\r\n").await;
    romeo.expect_stanza(&["/Ann[m]|irc'", ">folded<"]).await;
    romeo.send(groupchat_text(&"x".repeat(350)));
    assert!(answer(server, "PRIVMSG", "404 a-very-l1 #A{1} :Moderated\r\n").await.len() < 220);
    answer(server, "PING :1", "PONG irc.example :1\r\n:op!u@h KICK #A{1} A-VERY-L1 :out\r\n").await;
    romeo.expect_stanza(&["was not relayed", "Moderated"]).await;

    wait_for_row(&single.endpoints, "links", &[("description", "removed from the channel")]).await;
    (0..20).for_each(|_| romeo.send(groupchat_text("lost")));
    wait_for_row(&single.endpoints, "drops", &[("reason", "link_down"), ("dropped", "20")]).await;
    server.write_all(b":op!u@h PRIVMSG #a{1} :last\r\n").await.unwrap();
    romeo.expect_stanza(&["last<"]).await;
    let notices = romeo.unmatched_stanzas.iter().filter(|it| to_xml(it).contains("was not relayed")).count();
    assert!((4..10).contains(&notices), "{notices}");
}

/// Starts a bridge to a scripted IRC server, and Romeo in the room. The bridge has sent its JOIN.
async fn start_with_scripted_server(limits: &str) -> (SingleServer, Process, User, TcpListener, BufReader<TcpStream>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let keys = format!("url = 'irc://{address}'\nburst = 100\nlinks = [{{ room = '{ROOM}', channel = '#a' }}]");
    let (single, file) = start_server_with_limits("irc", &keys, limits).await;
    let [mut romeo] = online_users(&single.endpoints, ["romeo"]).await;
    romeo.join_room(ROOM, "romeo").await;
    let bridge = start_bridge("irc", &file);
    romeo.expect_stanza(&["<presence", &format!("from='{ROOM}/irc'")]).await;
    let server = accept_login(&listener).await;
    (single, bridge, romeo, listener, server)
}

async fn accept_login(listener: &TcpListener) -> BufReader<TcpStream> {
    let mut server = BufReader::new(with_timeout("the bridge", listener.accept()).await.expect("a connection").0);
    answer(&mut server, "USER", "001 xmpp :Hi\r\n").await;
    answer(&mut server, "JOIN", ":xmpp!u@h JOIN #a\r\n").await;
    server
}

#[tokio::test]
#[ignore = "slow: tests/run --full bridges"]
async fn message_overtakes_the_joins_of_a_large_channel() {
    let (_single, _bridge, mut romeo, _listener, mut server) = start_with_scripted_server("{}").await;
    let names = String::from_iter((0..200).map(|number| format!("353 xmpp = #a :user{number}\r\n")));
    server.write_all(format!("{names}:user199!u@h PRIVMSG #a :early\r\n").as_bytes()).await.unwrap();
    romeo.expect_stanza(&[">early<"]).await;
    let joins = romeo.unmatched_stanzas.iter().filter(|it| to_xml(it).contains("|irc'")).count();
    assert!(joins < 100, "{joins}");
    romeo.expect_stanza(&["<presence", "/user198|irc'"]).await;
}

#[tokio::test]
async fn rate_limit_of_the_room_keeps_a_senders_order() {
    let limits = "{ messages_per_minute = 120 }";
    let (_single, _bridge, mut romeo, _listener, mut server) = start_with_scripted_server(limits).await;
    // A long message counts as three, so the limit can refuse it and pass the short one after it.
    let padding = "x".repeat(8_300);
    let text = |number| format!("{number}. line {}", if number % 2 == 0 { &padding } else { "" });
    let lines = String::from_iter((0..66).map(|number| format!(":Ann!u@h PRIVMSG #a :{}\r\n", text(number))));
    server.write_all(format!(":Ann!u@h JOIN #a\r\n{lines}:Ann!u@h PART #a\r\n").as_bytes()).await.unwrap();
    for number in 0..66 {
        let message = to_xml(&romeo.expect_stanza(&[". line"]).await);
        assert!(message.contains(&format!(">{number}. ")), "message {number} is out of order");
    }
    romeo.expect_stanza(&["/Ann|irc'", "type='unavailable'"]).await;
}

#[tokio::test]
async fn ban_follows_an_irc_user_to_other_nicknames_and_spares_others() {
    let (single, _bridge, mut romeo, listener, mut server) = start_with_scripted_server("{}").await;
    server.write_all(b"353 xmpp = #a :Bob Ann\r\n:Ann!web@host PRIVMSG #a :first\r\n").await.unwrap();
    romeo.expect_stanza(&["<presence", "/Bob|irc'"]).await;
    run_ctl(&single.endpoints, &format!("room affiliation {ROOM} bob@irc.{DOMAIN} outcast")).await;
    server.write_all(b":Bob!web@host PRIVMSG #a :spam\r\n").await.unwrap();
    // Ann has the same mask.
    let reconnection = ":Bob!web@host QUIT\r\n:Rob!web@host JOIN #a\r\n:Rob!web@host PRIVMSG #a :spam\r\n";
    answer(&mut server, "NOTICE Bob", reconnection).await;
    answer(&mut server, "NOTICE Rob", ":Ann!web@host PRIVMSG #a :second\r\n").await;
    romeo.expect_stanza(&["/Ann|irc'", ">second<"]).await;

    drop(server);
    let mut server = accept_login(&listener).await;
    server.write_all(b"353 xmpp = #a :Rob Ann\r\n:Rob!web@host PRIVMSG #a :spam\r\n").await.unwrap();
    let new_mask = ":Rob!web@host QUIT\r\n:Bob!b@phone JOIN #a\r\n:Bob!b@phone PRIVMSG #a :spam\r\n";
    answer(&mut server, "NOTICE Rob", new_mask).await;
    answer(&mut server, "NOTICE Bob", ":Ann!web@host PRIVMSG #a :third\r\n").await;
    romeo.expect_stanza(&["/Ann|irc'", ">third<"]).await;
    assert!(romeo.unmatched_stanzas.iter().all(|it| !to_xml(it).contains("spam")));
}

#[tokio::test]
async fn next_user_of_a_nickname_gets_neither_its_occupant_id_nor_its_affiliation() {
    let (single, _bridge, mut romeo, listener, mut server) = start_with_scripted_server("{}").await;
    run_ctl(&single.endpoints, &format!("room affiliation {ROOM} ann@irc.{DOMAIN} admin")).await;
    let as_ann = ["/Ann|irc'", "affiliation='admin'", "role='moderator'"];
    let as_stranger = ["/Ann|irc'", "affiliation='none'", "role='participant'"];
    // Her mask changes while she is in the channel.
    server
        .write_all(b"353 xmpp = #a :Ann\r\n:Ann!a@home PRIVMSG #a :first\r\n:Ann!a@cloak PRIVMSG #a :cloaked\r\n")
        .await
        .unwrap();
    romeo.expect_stanza(&as_ann).await;
    let anns_id = occupant_id(&romeo.expect_stanza(&[">first<"]).await);
    assert_eq!(occupant_id(&romeo.expect_stanza(&[">cloaked<"]).await), anns_id);

    for arrival in [
        ":Ann!a@cloak QUIT\r\n:Ann!m@cafe JOIN #a",
        ":Ann!m@cafe NICK Mal\r\n:Mal!m@cafe NICK Ann",
        ":Ann!m@cafe PART #a\r\n@account=mal :Ann!m@cafe JOIN #a\r\n353 xmpp = #a :Ann",
    ] {
        server.write_all(format!("{arrival}\r\n:Ann!m@cafe PRIVMSG #a :forged\r\n").as_bytes()).await.unwrap();
        romeo.expect_stanza(&as_stranger).await;
        assert_ne!(occupant_id(&romeo.expect_stanza(&[">forged<"]).await), anns_id, "{arrival}");
    }
    romeo.send(format!("<message to='{ROOM}/Ann|irc' type='chat'><body>who are you?</body></message>"));
    answer(&mut server, "PRIVMSG Ann :<romeo> who are you?", "").await;

    // A NAMES reply does not say who has the nickname.
    drop(server);
    let mut server = accept_login(&listener).await;
    server.write_all(b"353 xmpp = #a :Ann\r\n:Ann!m@cafe PRIVMSG #a :listed\r\n").await.unwrap();
    assert_ne!(occupant_id(&romeo.expect_stanza(&[">listed<"]).await), anns_id);

    romeo.unmatched_stanzas.clear();
    server.write_all(b":Ann!m@cafe QUIT\r\n:Ann!a@cloak JOIN #a\r\n:Ann!a@cloak PRIVMSG #a :back\r\n").await.unwrap();
    romeo.expect_stanza(&as_ann).await;
    assert_eq!(occupant_id(&romeo.expect_stanza(&[">back<"]).await), anns_id);
}
