//! Tests that the counter, the log, the stanza trace and `message diagnose` agree on how a message has ended.

use std::net::SocketAddr;

use serde_json::Value;
use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, Options, SingleServer, free_address};
use vesta_tests::http::fetch_metric;
use vesta_tests::poll_until;
use vesta_xmpp::stanza_error::Condition;

use crate::federation::components::{COMPONENT_DOMAIN, new_component, server_options, start_component};
use crate::federation::user::{User, to_xml};
use crate::fixtures::{account_jid, add_users, ctl_json, restart, run_ctl, wait_until};
use crate::plugins::online_users;

/// One message from Ann. Its id is also its text.
struct Case {
    id: &'static str,
    to: &'static str,
    outcome: &'static str,
    /// The message's state in a diagnosis.
    state: &'static str,
    /// The cause of one of the diagnosis's findings.
    finding: &'static str,
}

const CASES: [Case; 8] = [
    Case { id: "hello", to: "bob", outcome: "delivered", state: "delivered", finding: "recipient-online" },
    Case { id: "later", to: "away", outcome: "stored_offline", state: "stored-offline", finding: "recipient-offline" },
    Case { id: "lottery", to: "bob", outcome: "dropped (rule:spam)", state: "dropped", finding: "rule:spam" },
    Case { id: "typo", to: "bbo", outcome: "dropped (no-such-account)", state: "dropped", finding: "no-such-account" },
    Case {
        id: "unwanted",
        to: "foe",
        outcome: "bounced service-unavailable (module:blocking)",
        state: "bounced",
        finding: "module:blocking",
    },
    Case {
        id: "forbidden",
        to: "boss",
        outcome: "bounced policy-violation (rule:wall)",
        state: "bounced",
        finding: "rule:wall",
    },
    Case { id: "abroad", to: "cy@far.example", outcome: "queued", state: "queued", finding: "peer-failing" },
    Case {
        id: "denied",
        to: "cy@denied.example",
        outcome: "bounced remote-server-not-found",
        state: "bounced",
        finding: "no-route",
    },
];

impl Case {
    fn recipient(&self) -> String {
        if self.to.contains('@') { self.to.to_owned() } else { account_jid(self.to) }
    }

    fn series(&self) -> String {
        let mut words = self.outcome.split(' ').map(|word| word.trim_matches(['(', ')']));
        let outcome = words.next().expect("a name");
        let reason = words.next().unwrap_or_default();
        format!("vesta_message_outcomes_total{{outcome=\"{outcome}\",reason=\"{reason}\"}}")
    }

    fn is_failure(&self) -> bool {
        matches!(self.state, "dropped" | "bounced")
    }
}

/// Nothing listens at the address of `far.example`.
fn options() -> Options {
    let mut options = Options::with_overrides(&format!(
        "federation = {{ starttls = ['{}'], deny = ['denied.example'], routes = {{ 'far.example' = '{}' }} }}",
        free_address(None),
        free_address(None)
    ));
    options.node_overrides.insert("manager-1".into(), format!("federation.starttls = ['{}']", free_address(None)));
    options
}

async fn plant_causes(endpoints: &Endpoints) -> [User; 3] {
    let [ann, bob, mut foe] = online_users(endpoints, ["ann", "bob", "foe"]).await;
    add_users(endpoints, &["away", "boss"]).await;
    let block = format!("<block xmlns='urn:xmpp:blocking'><item jid='{}'/></block>", ann.bare_jid);
    foe.send_iq("type='set'", &block).await;
    run_ctl(endpoints, &format!("stanzas trace {}", ann.bare_jid)).await;
    // These come last, because a rule must apply at every router when its command returns.
    run_ctl(endpoints, &format!("rule add wall reject --recipients {}", account_jid("boss"))).await;
    run_ctl(endpoints, "rule add spam drop --pattern lottery").await;
    [ann, bob, foe]
}

async fn count_on_all(routers: &[SocketAddr], series: &str) -> i64 {
    let mut count = 0;
    for router in routers {
        count += fetch_metric(*router, series).await.unwrap_or(0);
    }
    count
}

fn has(rows: &Value, field: &str, value: &str) -> bool {
    rows.as_array().expect("a list").iter().any(|row| row[field] == value)
}

async fn diagnose(endpoints: &Endpoints, sender: &str, recipient: &str) -> Value {
    ctl_json(endpoints, &format!("message diagnose --sender {sender} --recipient {recipient}")).await
}

async fn check_case(case: &Case, endpoints: &Endpoints, routers: &[SocketAddr]) {
    let ann = account_jid("ann");
    let series = case.series();
    wait_until(&series, async || count_on_all(routers, &series).await == 1).await;

    let traced = ctl_json(endpoints, &format!("stanzas list {ann}")).await;
    let mut records = traced["items"].as_array().expect("a list").iter();
    assert!(records.any(|it| it["id"] == case.id && it["outcome"] == case.outcome), "{}: {traced:#}", case.id);

    let by_parties = format!("message diagnose --sender {ann} --recipient {} --id {}", case.recipient(), case.id);
    let diagnosis = poll_until(case.finding, async || {
        Some(ctl_json(endpoints, &by_parties).await).filter(|it| has(&it["findings"], "cause", case.finding))
    })
    .await;
    let [message] = &diagnosis["messages"].as_array().expect("a list")[..] else { panic!("{diagnosis:#}") };
    assert_eq!(message["state"], case.state, "{diagnosis:#}");
    assert_eq!(message["recipient_archive"] == true, matches!(case.id, "hello" | "later"), "{diagnosis:#}");

    let by_id = ctl_json(endpoints, &format!("message diagnose --id {}", case.id)).await;
    assert_eq!(by_id["recipient"], case.recipient());
    assert_eq!(by_id["messages"], diagnosis["messages"]);
}

async fn check_cases(endpoints: &Endpoints, routers: &[SocketAddr], read_logs: impl Fn() -> String) {
    let [mut ann, mut bob, _foe] = plant_causes(endpoints).await;
    for case in &CASES {
        ann.send_chat(&case.recipient(), case.id);
    }
    bob.expect_stanza(&[">hello<"]).await;
    for case in &CASES {
        check_case(case, endpoints, routers).await;
        let logs = read_logs();
        let mut lines = logs.lines().filter(|line| line.contains("a message was not delivered"));
        let is_logged = lines.any(|line| line.contains(case.id) && line.contains(case.outcome));
        assert_eq!(is_logged, case.is_failure(), "{}", case.id);
    }

    assert!(has(&diagnose(endpoints, "ann", "bob").await["findings"], "cause", "mistyped-recipient"));

    // Scripts rely on the released columns.
    let listed = run_ctl(endpoints, &format!("stanzas list {}", ann.bare_jid)).await;
    let columns = Vec::from_iter(listed.lines().next().expect("a row").split('\t'));
    assert!(matches!(columns[..], [_time, _resource, _direction, stanza] if stanza.starts_with('<')), "{listed}");

    // The sender hears nothing of a drop, and no name of a guard.
    ann.send_iq("type='get'", "<ping xmlns='urn:xmpp:ping'/>").await;
    let errors = ann.unmatched_stanzas.iter().filter(|it| it.attribute("type") == Some("error"));
    let errors = String::from_iter(errors.map(to_xml));
    for case in &CASES {
        assert_eq!(errors.contains(&format!("id='{}'", case.id)), case.state == "bounced", "{errors}");
    }
    assert!(!errors.contains("rule:") && !errors.contains("module:"), "{errors}");
}

#[tokio::test]
async fn every_tool_names_the_same_outcome() {
    let server = SingleServer::start_with(&options()).await;
    check_cases(&server.endpoints, &[server.http_address], || server.process.read_log()).await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn every_tool_names_the_same_outcome_in_a_cluster() {
    let mut cluster = Cluster::start_with(&options()).await;
    let routers = Vec::from_iter(cluster.routers.iter().map(|router| router.http_address));
    let read_logs = || String::from_iter(cluster.routers.iter().map(|router| router.process.read_log()));
    check_cases(&cluster.endpoints, &routers, read_logs).await;

    cluster.routers[2].process.kill().await;
    assert!(has(&diagnose(&cluster.endpoints, "ann", "bob").await["findings"], "cause", "router-silent"));
}

#[tokio::test]
async fn diagnosis_follows_a_message_and_survives_a_restart() {
    let mut server = SingleServer::start().await;
    let [mut ann] = online_users(&server.endpoints, ["ann"]).await;
    add_users(&server.endpoints, &["bob"]).await;
    let bob = account_jid("bob");
    ann.send(format!("<message to='{bob}' type='chat' id='m1'><body>private words</body></message>"));
    ann.send_iq("type='get'", "<ping xmlns='urn:xmpp:ping'/>").await;
    restart(&mut server).await;

    let endpoints = &server.endpoints;
    let command = format!("message diagnose --sender {} --recipient {bob}", ann.bare_jid);
    let text = run_ctl(endpoints, &command).await;
    assert!(text.contains("\tm1\tstored-offline\t") && !text.contains("private"), "{text}");
    let long_ago = ctl_json(endpoints, &format!("{command} --time 2020-01-01T10:00:00Z")).await;
    assert!(has(&long_ago["findings"], "cause", "no-message"), "{long_ago}");

    let mut reader = User::new_online(endpoints.client_config(&bob, 0)).await;
    reader.expect_stanza(&["private words"]).await;
    wait_until("the delivery", async || has(&ctl_json(endpoints, &command).await["messages"], "state", "delivered"))
        .await;

    for (arguments, cause) in [(&["--sender", &bob][..], "give the sender and"), (&["--id", "m2"], "has this id")] {
        let errors = endpoints.run_ctl(&[&["message", "diagnose"], arguments].concat(), "").await.stderr;
        assert!(errors.contains(cause), "{errors}");
    }
}

#[tokio::test]
async fn diagnosis_covers_rooms_and_locks() {
    let server = SingleServer::start().await;
    let endpoints = &server.endpoints;
    let [mut ann, mut bob, mut cy] = online_users(endpoints, ["ann", "bob", "cy"]).await;
    let room = format!("team@rooms.{DOMAIN}");
    let has_finding = async |sender, to, cause| has(&diagnose(endpoints, sender, to).await["findings"], "cause", cause);
    assert!(has_finding("ann", &room, "no-such-room").await);
    ann.join_room(&room, "A").await;
    bob.join_room(&room, "B").await;

    ann.send(format!("<message to='{room}' type='groupchat' id='public'><body>Hello</body></message>"));
    ann.send_chat(&format!("{room}/B"), "private");
    let invitation = format!("<x xmlns='http://jabber.org/protocol/muc#user'><invite to='{}'/></x>", cy.bare_jid);
    ann.send(format!("<message to='{room}' id='invitation'>{invitation}</message>"));
    bob.expect_stanza(&[">Hello<"]).await;
    bob.expect_stanza(&[">private<"]).await;
    cy.expect_stanza(&["<invite"]).await;
    for recipient in [&room[..], "bob", "cy"] {
        let diagnosis = diagnose(endpoints, "ann", recipient).await;
        assert!(has(&diagnosis["messages"], "state", "delivered"), "{diagnosis:#}");
        assert_eq!(diagnosis["messages"].as_array().unwrap().len(), 1, "{diagnosis:#}");
    }

    let mute = "<query xmlns='http://jabber.org/protocol/muc#admin'><item nick='B' role='visitor'/></query>";
    ann.send_iq(&format!("type='set' to='{room}'"), mute).await;
    assert!(has_finding("bob", &room, "room-voice").await);
    assert!(has_finding("cy", &room, "not-in-room").await);
    run_ctl(endpoints, &format!("room affiliation {room} {} outcast", cy.bare_jid)).await;
    assert!(has_finding("cy", &room, "room-ban").await);
    run_ctl(endpoints, "user lock cy").await;
    assert!(has_finding("ann", "cy", "account-locked").await);
}

#[tokio::test]
async fn time_selects_the_nearest_messages_of_a_busy_conversation() {
    let server = SingleServer::start().await;
    let endpoints = &server.endpoints;
    let [ann, mut bob] = online_users(endpoints, ["ann", "bob"]).await;
    ann.send_chat(&bob.bare_jid, "first");
    bob.expect_stanza(&[">first<"]).await;
    let time = diagnose(endpoints, "ann", "bob").await["messages"][0]["time"].as_str().unwrap().to_owned();
    (0..80).for_each(|number| ann.send_chat(&bob.bare_jid, &format!("n{number}")));
    bob.expect_stanza(&[">n79<"]).await;

    let newest = diagnose(endpoints, "ann", "bob").await;
    assert!(!has(&newest["messages"], "id", "first") && has(&newest["findings"], "cause", "more-messages"));
    let nearest = diagnose(endpoints, "ann", &format!("bob --time {time}")).await;
    assert!(has(&nearest["messages"], "id", "first"), "{nearest:#}");
    for id in ["first", "n79"] {
        let by_id = ctl_json(endpoints, &format!("message diagnose --id {id} --time {time}")).await;
        assert!(has(&by_id["messages"], "id", id), "{by_id:#}");
    }
}

#[tokio::test]
async fn error_from_a_peer_makes_a_message_bounced() {
    let listen = free_address(None);
    let server = SingleServer::start_with(&server_options(listen, "")).await;
    let refusing = new_component(listen, "secret").on_message(|link, message| async move {
        link.send(message.stanza.error(&Condition::Gone.into()).expect("a message that is no error")).await
    });
    let _component = start_component(refusing).await;
    let [mut ann] = online_users(&server.endpoints, ["ann"]).await;
    let recipient = format!("bob@{COMPONENT_DOMAIN}");
    ann.send_chat(&recipient, "hello");
    ann.expect_stanza(&["<gone"]).await;

    let diagnosis = diagnose(&server.endpoints, "ann", &recipient).await;
    let [message] = &diagnosis["messages"].as_array().expect("a list")[..] else { panic!("{diagnosis:#}") };
    assert_eq!(message["state"], "bounced", "{diagnosis:#}");
}

#[tokio::test]
async fn findings_cover_push_and_a_sender_with_many_stopped_messages() {
    let server = SingleServer::start().await;
    let endpoints = &server.endpoints;
    let [ann, mut bob] = online_users(endpoints, ["ann", "bob"]).await;
    (0..12).for_each(|number| ann.send_chat(&account_jid(&format!("bob{number}")), &format!("m{number}")));
    wait_until("the last drop", async || has(&diagnose(endpoints, "ann", "bob11").await["messages"], "id", "m11"))
        .await;
    add_users(endpoints, &["bob11"]).await;
    assert!(has(&diagnose(endpoints, "ann", "bob11").await["findings"], "cause", "no-push-device"));

    bob.send_iq("type='set'", &format!("<enable xmlns='urn:xmpp:push:0' jid='{}' node='n'/>", ann.bare_jid)).await;
    let findings = &diagnose(endpoints, "ann", "bob").await["findings"];
    assert!(has(findings, "cause", "push-enabled") && has(findings, "cause", "stopped-messages-forgotten"));
    let mistyped = findings.as_array().unwrap().iter().filter(|it| it["cause"] == "mistyped-recipient");
    assert_eq!(mistyped.count(), 3, "{findings:#}");
    assert!(!findings.to_string().contains("bob11"), "{findings:#}");
}
