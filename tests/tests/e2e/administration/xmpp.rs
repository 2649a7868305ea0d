//! Tests service administration through ad-hoc commands (XEP-0133).

use vesta_tests::deployment::{DOMAIN, SingleServer};
use vesta_tests::player::TestClient;

use super::server_options;
use crate::fixtures::{new_user, to_xml, wait_for_text};

const COMMANDS_NS: &str = "http://jabber.org/protocol/commands";

/// Executes an ad-hoc command and returns the response's XML. Without `fields`, no form is submitted, so the command is
/// only started.
pub(super) async fn execute_ad_hoc_command(
    player: &mut TestClient,
    name: &str,
    fields: Option<&[(&str, &str)]>,
) -> String {
    let field = |(name, value): &(&str, &str)| format!("<field var='{name}'><value>{value}</value></field>");
    let form = fields.map(|fields| {
        format!("<x xmlns='jabber:x:data' type='submit'>{}</x>", String::from_iter(fields.iter().map(field)))
    });
    let command = format!(
        "<command xmlns='{COMMANDS_NS}' node='http://jabber.org/protocol/admin#{name}'>{}</command>",
        form.unwrap_or_default()
    );
    to_xml(&player.send_iq(&format!("type='set' to='{DOMAIN}'"), &command).await)
}

async fn list_commands(player: &mut TestClient) -> String {
    to_xml(
        &player
            .send_iq(
                &format!("type='get' to='{DOMAIN}'"),
                &format!("<query xmlns='http://jabber.org/protocol/disco#items' node='{COMMANDS_NS}'/>"),
            )
            .await,
    )
}

#[tokio::test]
async fn only_administrators_can_run_admin_commands() {
    let mut server = SingleServer::start_with(&server_options("administration.admins = ['ann@vesta.example']")).await;
    let mut ann = new_user(&server.endpoints, "ann", 0).await;
    let mut romeo = new_user(&server.endpoints, "romeo", 0).await;
    assert!(!list_commands(&mut romeo).await.contains("admin#"));
    let offered = list_commands(&mut ann).await;
    let names: Vec<_> = offered.split("admin#").skip(1).map(|rest| rest.split('\'').next().unwrap()).collect();
    assert_eq!(names.len(), 30);
    for name in names {
        assert!(execute_ad_hoc_command(&mut romeo, name, Some(&[])).await.contains("<forbidden"), "{name}");
        assert!(execute_ad_hoc_command(&mut ann, name, None).await.contains("type='result'"), "{name}");
    }
    let paris = "paris@vesta.example";
    let accounts = "accountjids";
    for (name, fields, expected) in [
        ("add-user", &[("accountjid", paris), ("password", "a"), ("password-verify", "a")][..], ""),
        ("change-user-password", &[("accountjid", paris), ("password", "b")], ""),
        ("get-registered-users-num", &[], "<value>3<"),
        ("get-registered-users-list", &[("max_items", "25")], paris),
        ("disable-user", &[(accounts, paris)], ""),
        ("get-disabled-users-list", &[], paris),
        ("reenable-user", &[(accounts, paris)], ""),
        ("get-disabled-users-num", &[], "<value>0<"),
        ("get-user-roster", &[(accounts, paris)], "jabber:iq:roster"),
        ("get-user-lastlogin", &[(accounts, paris)], "lastlogin"),
        ("user-stats", &[("accountjid", "romeo@vesta.example")], "<value>pc<"),
        ("get-online-users-num", &[], "<value>2<"),
        ("get-active-users", &[], "romeo@"),
        ("get-idle-users-num", &[], "<value>0<"),
        ("edit-admin", &[("adminjids", paris)], ""),
        ("edit-blacklist", &[("blacklistjids", "spam.example")], ""),
        ("edit-whitelist", &[("whitelistjids", "good.example")], ""),
        ("set-motd", &[("motd", "News")], ""),
        ("set-welcome", &[("welcome", "Hello")], ""),
        ("announce", &[("announcement", "Hear ye")], ""),
    ] {
        let answer = execute_ad_hoc_command(&mut ann, name, Some(fields)).await;
        assert!(answer.contains("status='completed'") && answer.contains(expected), "{name}: {answer}");
    }
    wait_for_text(&mut romeo, "Hear ye").await;
    for (name, current) in [("edit-admin", paris), ("edit-blacklist", "spam.example"), ("edit-motd", "News")] {
        assert!(execute_ad_hoc_command(&mut ann, name, None).await.contains(current), "{name}");
    }
    execute_ad_hoc_command(&mut ann, "end-user-session", Some(&[(accounts, "romeo@vesta.example")])).await;
    romeo.receive_until_closed().await;
    execute_ad_hoc_command(&mut ann, "delete-user", Some(&[(accounts, paris)])).await;
    assert!(
        execute_ad_hoc_command(&mut ann, "delete-user", Some(&[(accounts, paris)])).await.contains("<item-not-found")
    );
    execute_ad_hoc_command(&mut ann, "shutdown", Some(&[("delay", "1")])).await;
    assert!(server.process.wait_for_exit().await.success());
}
