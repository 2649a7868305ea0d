//! Tests that removing an account in a cluster revokes its room affiliations and discards its unacked messages.

use vesta_client::xmpp::{Element, ns};
use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, Options};
use vesta_tests::player::TestClient;
use vesta_tests::postgres;

use crate::fixtures::{account_jid, new_user, wait_until};

/// Enough rooms that every router leads the shard of at least one.
const ROOM_COUNT: usize = 12;

fn room_jid(owner: &str, number: usize) -> String {
    format!("{owner}{number}@rooms.{DOMAIN}")
}

/// Sends a join presence, and returns the room's answer.
async fn join(player: &mut TestClient, room: &str) -> Element {
    let occupant = format!("{room}/nick");
    player.send(&format!("<presence to='{occupant}'><x xmlns='{}'/></presence>", ns::MUC)).await;
    player.wait_for("the room's answer", |it| it.name() == "presence" && it.attribute("from") == Some(&occupant)).await
}

async fn create_owner_of_members_only_rooms(access: &Endpoints, name: &str) -> TestClient {
    let mut owner = new_user(access, name, 0).await;
    let fields = ["persistentroom", "membersonly"]
        .map(|it| format!("<field var='muc#roomconfig_{it}'><value>1</value></field>"));
    let form = format!(
        "<query xmlns='{}'><x xmlns='jabber:x:data' type='submit'>{}</x></query>",
        ns::MUC_OWNER,
        fields.concat()
    );
    for room in (0..ROOM_COUNT).map(|number| room_jid(name, number)) {
        join(&mut owner, &room).await;
        assert_eq!(owner.send_iq(&format!("type='set' to='{room}'"), &form).await.attribute("type"), Some("result"));
    }
    owner
}

async fn assert_recreated_account_cannot_join(access: &Endpoints, name: &str) {
    let mut newcomer = new_user(access, name, 0).await;
    for room in (0..ROOM_COUNT).map(|number| room_jid(name, number)) {
        let answer = join(&mut newcomer, &room).await;
        assert!(format!("{answer:?}").contains("registration-required"), "{answer:?}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn removal_revokes_affiliations_and_stores_no_unacked_message() {
    let cluster = Cluster::start_with(&Options::with_overrides("modules.registration.enabled = true")).await;
    let mut juliet = create_owner_of_members_only_rooms(&cluster.endpoints, "juliet").await;
    juliet.send(&format!("<enable xmlns='{}'/>", ns::STREAM_MANAGEMENT)).await;
    juliet.wait_for("<enabled/>", |it| it.name() == "enabled").await;
    let mut romeo = new_user(&cluster.endpoints, "romeo", 0).await;
    let message = |id| format!("<message type='chat' id='{id}' to='{}'><body>Hi</body></message>", juliet.address());
    romeo.send(&(1..=1_000).map(message).collect::<String>()).await;
    juliet.wait_for("the last message", |it| it.attribute("id") == Some("1000")).await;

    let answer = juliet.send_iq("type='set'", "<query xmlns='jabber:iq:register'><remove/></query>").await;
    assert_eq!(answer.attribute("type"), Some("result"), "{answer:?}");
    juliet.receive_until_closed().await;
    assert_recreated_account_cannot_join(&cluster.endpoints, "juliet").await;
    for router in &cluster.routers {
        let log = router.process.read_log();
        assert!(!log.contains("database write failed") && log.matches("does not exist").count() <= 1, "{log}");
    }
}

/// The SQL statements simulate the first step of a removal, as if its router had been killed right after that step.
#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn an_interrupted_removal_is_finished_by_another_router() {
    let database = postgres::create_database().await;
    let mut cluster = Cluster::start_on_database(&Options::default(), &database).await;
    create_owner_of_members_only_rooms(&cluster.endpoints, "juliet").await.close_stream().await;
    let account = account_jid("juliet");
    let sql =
        format!("DELETE FROM accounts WHERE account = '{account}'; INSERT INTO pending_removals VALUES ('{account}')");
    postgres::execute_sql(&database, &sql).await;
    cluster.routers[1].process.kill().await;

    let affiliations = format!("SELECT count(*) FROM account_data WHERE key LIKE '%:{account}'");
    wait_until("the affiliations to be revoked", async || postgres::execute_sql(&database, &affiliations).await == "0")
        .await;
    assert_recreated_account_cannot_join(&cluster.endpoints, "juliet").await;
}
