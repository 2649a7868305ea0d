//! Writes and verifies the data that release 0e77ce3 added: inboxes, room subscriptions, shared bookmarks, recovery
//! addresses, the indexes of users and of words, and the traces of a rename.

use vesta_tests::deployment::Endpoints;
use vesta_tests::player::TestClient;
use vesta_tests::poll_until;

use crate::fixtures::{run_ctl, to_xml};

pub const SETTINGS: &str = "modules.inbox.enabled = true\nmodules.mucsub.enabled = true\nstorage.search_index = true";

pub async fn write_data(access: &Endpoints, host: &str) {
    for name in ["friar", "john"] {
        access.add_user(&format!("{name}@{host}")).await;
    }
    for command in [
        "user set-profile friar@HOST --name Laurence",
        "user set-recovery-email friar@HOST --email cell@mail.example",
        "room create cell@rooms.HOST --owner john@HOST",
        "room subscribe cell@rooms.HOST friar@HOST",
        "room subscribe cell@rooms.HOST john@HOST",
        "bookmark create HOST Herbs https://herbs.example/",
    ] {
        run_ctl(access, &command.replace("HOST", host)).await;
    }
    let mut john = TestClient::new_online("john", access.client_config(&format!("john@{host}"), 0)).await;
    john.send(&format!("<message type='chat' to='friar@{host}'><body>the letter</body></message>")).await;
    john.send(&format!("<message type='groupchat' to='cell@rooms.{host}'><body>quarantine</body></message>")).await;
    john.wait_for("the room's echo", |it| to_xml(it).contains("quarantine")).await;
    john.close_stream().await;
    run_ctl(access, &format!("user rename john@{host} giovanni")).await;
    verify_with_commands(access, host).await;
}

pub async fn verify_data(access: &Endpoints, host: &str) {
    verify_with_commands(access, host).await;
    TestClient::new_logged_in("giovanni", access.client_config(&format!("giovanni@{host}"), 0)).await;
    let mut friar = TestClient::new_logged_in("friar", access.client_config(&format!("friar@{host}"), 0)).await;
    friar.send("<presence/>").await;
    friar.wait_for("the message that the subscriber has missed", |it| to_xml(it).contains("quarantine")).await;
}

async fn verify_with_commands(access: &Endpoints, host: &str) {
    for (command, expected) in [
        ("user list HOST --search Laurence", "friar@"),
        ("user recovery-email friar@HOST", "cell@mail.example"),
        ("room subscribers cell@rooms.HOST", "giovanni@"),
        ("bookmark list HOST", "herbs.example"),
        ("inbox list friar@HOST", "giovanni@"),
        ("archive search HOST upgrade --text letter", "the letter"),
    ] {
        // The indexes are built in the background.
        let is_found = async || run_ctl(access, &command.replace("HOST", host)).await.contains(expected).then_some(());
        poll_until(&format!("{expected:?} in the output of `{command}`"), is_found).await;
    }
}
