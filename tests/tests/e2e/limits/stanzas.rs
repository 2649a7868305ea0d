//! Tests the limits that a client reaches with stanzas.

use vesta_tests::deployment::{DOMAIN, SingleServer};
use vesta_tests::player::TestClient;
use vesta_xmpp::{Element, ns};

use super::new_user;
use crate::fixtures::to_xml;

/// Sends a stanza after replacing `ID` with a fresh id. Returns the answer: a response, a room's echo or a stream
/// error.
async fn send_and_get_answer(player: &mut TestClient, stanza: &str) -> Element {
    let id = player.fresh_id();
    player.try_send(&stanza.replacen("ID", &id, 1)).await;
    let is_answer = |it: &Element| {
        it.is(ns::STREAM, "error") || it.attribute("id").is_some_and(|answer_id| answer_id.starts_with(&id))
    };
    player.wait_for(&stanza.chars().take(80).collect::<String>(), is_answer).await
}

/// Sends the stanzas one by one, and returns the answer to the last. Returns "too early" if an earlier one is refused.
async fn send_all_and_get_last_answer(player: &mut TestClient, stanzas: impl IntoIterator<Item = String>) -> String {
    let mut stanzas = Vec::from_iter(stanzas);
    let last = stanzas.pop().expect("a stanza");
    for stanza in stanzas {
        let answer = send_and_get_answer(player, &stanza).await;
        if answer.attribute("type") == Some("error") {
            return format!("too early: {}", to_xml(&answer).replace('-', " "));
        }
    }
    to_xml(&send_and_get_answer(player, &last).await)
}

/// Sends `accepted` messages that should pass, and one more that should bounce. Returns that bounce, or "too early" if
/// an earlier message bounces.
async fn send_until_bounce(
    player: &mut TestClient,
    to: impl Fn(usize) -> String,
    accepted: usize,
    body: &str,
) -> String {
    for number in 0..=accepted {
        player
            .send(&format!("<message type='chat' id='{number}' to='{}'><body>{body}</body></message>", to(number)))
            .await;
    }
    let error = player.wait_for("an error", |it| it.attribute("type") == Some("error")).await;
    if error.attribute("id") == Some(&accepted.to_string()) {
        to_xml(&error)
    } else {
        format!("too early: {:?}", error.attribute("id"))
    }
}

fn iq_set(to: &str, payload: String) -> String {
    format!(
        "<iq type='set' id='ID'{}>{payload}</iq>",
        if to.is_empty() { String::new() } else { format!(" to='{to}'") }
    )
}

fn pubsub_iq(to: &str, request: String) -> String {
    iq_set(to, format!("<pubsub xmlns='{}'>{request}</pubsub>", ns::PUBSUB))
}

fn repeat_with_index(count: usize, stanza: impl Fn(usize) -> String) -> Vec<String> {
    (0..count).map(stanza).collect()
}

/// Slightly exceeds the limit `limit_name` from a new account, and returns the server's refusal.
pub async fn exceed_limit(server: &SingleServer, limit_name: &str, name: &str) -> String {
    let mut player = new_user(server, name).await;
    let limit_name = limit_name.trim_matches('`');
    let filler = |bytes: usize| "x".repeat(bytes);
    let message = |children: String| format!("<message id='ID' to='nobody@nowhere.{DOMAIN}'>{children}</message>");
    let stanzas = match limit_name {
        "limits.stanza" => vec![message(filler(256 << 10))],
        "a stanza's depth" => vec![message("<x>".repeat(64))],
        "a stanza as it is delivered" => return exceed_limit_with_escaped_id(&mut player).await,
        "a presence" => vec![format!("<presence id='ID'><status>{}</status></presence>", filler(16 << 10))],
        "a stanza after rules and plug-ins" => {
            server
                .endpoints
                .run_ctl_with_retry(&["rule", "add", "grow", "mask", "--pattern", "§", "--text", &filler(10_000)], "")
                .await;
            vec![message(format!("<body>{}</body>", "§".repeat(100_000)))]
        }
        "recipients of directed presence" => {
            for at in 0..64 {
                player.send(&format!("<presence to='{at:0>1010}@{DOMAIN}/{}'/>", filler(1_020))).await;
            }
            vec![format!("<presence id='ID' to='{}@{DOMAIN}'/>", filler(1_000))]
        }
        "limits.roster_items" => repeat_with_index(41, |at| {
            iq_set("", format!("<query xmlns='jabber:iq:roster'><item jid='c{at}@a'/></query>"))
        }),
        "a roster's addresses, names and groups" => {
            let groups = repeat_with_index(100, |at| format!("<group>{at:0>1000}</group>")).concat();
            repeat_with_index(16, |at| {
                iq_set("", format!("<query xmlns='jabber:iq:roster'><item jid='c{at}@a'>{groups}</item></query>"))
            })
        }
        "modules.offline.messages_max" => return exceed_offline_quota(server, &mut player).await,
        "modules.private.bytes_max" => {
            vec![iq_set("", format!("<query xmlns='jabber:iq:private'><a xmlns='a'>{}</a></query>", filler(1_000)))]
        }
        "modules.private.elements_max" => repeat_with_index(3, |at| {
            iq_set("", format!("<query xmlns='jabber:iq:private'><a xmlns='a{at}'>.</a></query>"))
        }),
        "modules.vcard.bytes_max" => {
            vec![iq_set("", format!("<vCard xmlns='vcard-temp'><FN>{}</FN></vCard>", filler(1_000)))]
        }
        "modules.blocking.items_max" => repeat_with_index(201, |at| {
            iq_set("", format!("<block xmlns='urn:xmpp:blocking'><item jid='b{at}@a'/></block>"))
        }),
        "a block list" => repeat_with_index(2, |request| {
            let items = repeat_with_index(70, |at| format!("<item jid='{at:0>1000}@a/{request:0>1000}'/>")).concat();
            iq_set("", format!("<block xmlns='urn:xmpp:blocking'>{items}</block>"))
        }),
        "a push registration" => {
            vec![iq_set(
                "",
                format!("<enable xmlns='urn:xmpp:push:0' jid='app@{DOMAIN}' node='n'>{}</enable>", " ".repeat(4_096)),
            )]
        }
        "items that a pubsub request names" => {
            let items = format!("<items node='n'>{}</items>", "<item id='a'/>".repeat(101));
            vec![pubsub_iq("", items).replace("'set'", "'get'")]
        }
        "modules.archive.preferences_max" => {
            let jids = repeat_with_index(3, |at| format!("<jid>p{at}@a</jid>")).concat();
            vec![iq_set("", format!("<prefs xmlns='{}' default='always'><always>{jids}</always></prefs>", ns::ARCHIVE))]
        }
        "modules.invitations.open_max" => repeat_with_index(3, |_| {
            iq_set(DOMAIN, format!("<command xmlns='{}' node='urn:xmpp:invite#invite'/>", ns::COMMANDS))
        }),
        "modules.upload.file_bytes_max" => vec![slot_request(20_000_001)],
        "modules.upload.account_bytes_max" => [20_000_000, 20_000_000, 10_000_001].map(slot_request).into(),
        "federation.queue_messages" => {
            return send_until_bounce(&mut player, |_| "a@one.far.example".into(), 4, ".").await;
        }
        "federation.queue_size" => {
            return send_until_bounce(&mut player, |_| "a@two.far.example".into(), 2, &filler(20_000)).await;
        }
        "queues to other servers" => return exceed_federation_queue_limit(&mut player).await,
        _ if limit_name.contains("muc") || limit_name.contains("occupant") || limit_name.contains("room") => {
            stanzas_exceeding_room_limit(limit_name, name)
        }
        _ => return exceed_pubsub_limit(server, &mut player, limit_name, name).await,
    };
    send_all_and_get_last_answer(&mut player, stanzas).await
}

fn slot_request(size: usize) -> String {
    format!(
        "<iq type='get' id='ID' to='upload.{DOMAIN}'><request xmlns='{}' filename='f' size='{size}'/></iq>",
        ns::HTTP_UPLOAD
    )
}

/// Sends ids that grow when escaped: each quotation mark becomes 6 bytes. If delivered, the IQ result would end the
/// bystander's stream, because its client library reads at most 1 MiB per stanza.
async fn exceed_limit_with_escaped_id(player: &mut TestClient) -> String {
    let id = "\"".repeat(165_000);
    player.send(&format!("<iq type='result' to='bystander@{DOMAIN}/pc' id='{}'/>", "\"".repeat(250_000))).await;
    to_xml(&send_and_get_answer(player, &format!("<message to='bystander@{DOMAIN}' id='ID{id}'/>")).await)
        .replace("&quot;", "")
}

async fn exceed_offline_quota(server: &SingleServer, flooder: &mut TestClient) -> String {
    let absent = format!("absent@{DOMAIN}");
    server.endpoints.add_user(&absent).await;
    let refusal = send_until_bounce(flooder, |_| absent.clone(), 20, ".").await;
    assert!(
        send_until_bounce(&mut new_user(server, "friend").await, |_| absent.clone(), 2, "hello")
            .await
            .contains("service-unavailable")
    );
    let mut recipient = TestClient::new_logged_in("absent", server.endpoints.client_config(&absent, 0)).await;
    recipient.send("<presence/>").await;
    recipient.wait_for("the friend's message", |it| to_xml(it).contains("hello")).await;
    refusal
}

/// Opens outgoing federation queues to 2,049 domains, so that at least one of the four shards exceeds its share of the
/// limit on queues.
async fn exceed_federation_queue_limit(player: &mut TestClient) -> String {
    for number in 0..2_049 {
        player.send(&format!("<message type='headline' to='a@{number}.far.example'/>")).await;
    }
    to_xml(&player.wait_for("a refusal", |it| to_xml(it).contains("resource-constraint")).await)
}

fn stanzas_exceeding_room_limit(limit_name: &str, name: &str) -> Vec<String> {
    let room = |at: usize| format!("{name}-{at}@rooms.{DOMAIN}");
    let join = |at| format!("<presence id='ID' to='{}/me'><x xmlns='{}'/></presence>", room(at), ns::MUC);
    let unlock =
        iq_set(&room(0), format!("<query xmlns='{}'><x xmlns='jabber:x:data' type='submit'/></query>", ns::MUC_OWNER));
    let groupchat =
        |children: String| format!("<message type='groupchat' id='ID' to='{}'>{children}</message>", room(0));
    let presence = |rest: String| format!("<presence id='ID' to='{}/me'{rest}</presence>", room(0));
    let invite = |id: &str| {
        format!(
            "<message id='{id}' to='{}'><x xmlns='{}'><invite to='guest@{DOMAIN}'/></x></message>",
            room(0),
            ns::MUC_USER
        )
    };
    let occupant_stanzas = match limit_name {
        "modules.muc.limits.rooms_per_account" => return repeat_with_index(3, join),
        // Because of its size, each message uses 10 of the 20 messages allowed per minute.
        "modules.muc.limits.messages_per_minute" => {
            repeat_with_index(3, |_| groupchat(format!("<body>{}</body>", "x".repeat(37_000))))
        }
        "modules.muc.limits.presences_per_minute" => {
            repeat_with_index(3, |at| presence(format!("><status>{at}</status>")))
        }
        "modules.muc.limits.requests_per_minute" => vec![["1", "2", "ID"].map(invite).concat()],
        "a room's affiliations" => repeat_with_index(21, |request| {
            let reason = "x".repeat(1_000);
            let ban =
                |at| format!("<item jid='u{request}-{at}@a' affiliation='outcast'><reason>{reason}</reason></item>");
            iq_set(
                &room(0),
                format!("<query xmlns='{}'>{}</query>", ns::MUC_ADMIN, repeat_with_index(200, ban).concat()),
            )
        }),
        "changes of a room's roles and affiliations" => {
            let members = repeat_with_index(501, |at| format!("<item jid='u{at}@a' affiliation='member'/>")).concat();
            vec![iq_set(&room(0), format!("<query xmlns='{}'>{members}</query>", ns::MUC_ADMIN))]
        }
        "a room's subject" => vec![groupchat(format!("<subject>{}</subject>", "x".repeat(8 << 10)))],
        "an occupant's presence" => {
            vec![presence(format!(" xmlns:a='{}'>{}", "n".repeat(2_000), "<a:x/>".repeat(2_000)))]
        }
        _ => panic!("no test for the limit {limit_name}"),
    };
    [join(0), unlock].into_iter().chain(occupant_stanzas).collect()
}

async fn exceed_pubsub_limit(server: &SingleServer, player: &mut TestClient, limit_name: &str, name: &str) -> String {
    let service = if limit_name.starts_with("modules.pep") { String::new() } else { format!("pubsub.{DOMAIN}") };
    let create = |node: &str| pubsub_iq(&service, format!("<create node='{node}'/>"));
    let publish = |id: String, payload: &str, max_items: &str| {
        let options = format!(
            "<x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE' type='hidden'><value>{}#publish-options</value></field>\
             <field var='pubsub#max_items'><value>{max_items}</value></field></x>",
            ns::PUBSUB
        );
        let item = format!("<item id='{id}'><p xmlns='p'>{payload}</p></item>");
        pubsub_iq(
            &service,
            format!("<publish node='{name}'>{item}</publish><publish-options>{options}</publish-options>"),
        )
    };
    let stanzas = match limit_name.rsplit('.').next().unwrap_or_default() {
        "nodes_per_account" => repeat_with_index(3, |at| create(&format!("{name}-{at}"))),
        "items_max" if service.is_empty() => repeat_with_index(3, |at| publish(at.to_string(), "", "max")),
        "items_max" => vec![publish("0".into(), "", "3")],
        "item_bytes_max" => vec![publish("0".into(), &"x".repeat(100), "max")],
        "bytes_max" => repeat_with_index(2, |at| publish(format!("{at:0>1000}"), "", "max")),
        "subscribers_max" => {
            let members =
                repeat_with_index(3, |at| format!("<affiliation jid='m{at}@a' affiliation='member'/>")).concat();
            let request = format!(
                "<pubsub xmlns='{}'><affiliations node='{name}'>{members}</affiliations></pubsub>",
                ns::PUBSUB_OWNER
            );
            vec![create(name), iq_set(&service, request)]
        }
        "nodes_max" => return fill_pubsub_service(server).await,
        "subscriptions_per_account" => {
            let subscribe = |at| pubsub_iq(&service, format!("<subscribe node='full-{at}' jid='{name}@{DOMAIN}'/>"));
            let stanzas = repeat_with_index(4, subscribe);
            let refusal = send_all_and_get_last_answer(player, stanzas).await;
            clear_pubsub_service(server).await;
            return refusal;
        }
        _ => panic!("no test for the limit {limit_name}"),
    };
    send_all_and_get_last_answer(player, stanzas).await
}

/// Creates pubsub nodes until the service refuses one. The nodes remain, because the check of the next limit uses them.
async fn fill_pubsub_service(server: &SingleServer) -> String {
    let create = |node: usize| pubsub_iq(&format!("pubsub.{DOMAIN}"), format!("<create node='full-{node}'/>"));
    for owner in 0..6 {
        send_all_and_get_last_answer(
            &mut new_user(server, &format!("owner{owner}")).await,
            [2 * owner, 2 * owner + 1].map(create),
        )
        .await;
    }
    send_all_and_get_last_answer(&mut new_user(server, "late").await, [create(12)]).await
}

async fn clear_pubsub_service(server: &SingleServer) {
    for node in 0..12 {
        server
            .endpoints
            .run_ctl_with_retry(&["pubsub", "delete", &format!("pubsub.{DOMAIN}"), &format!("full-{node}")], "")
            .await;
    }
}
