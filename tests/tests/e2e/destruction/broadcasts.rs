//! The retraction of a broadcast reaches each member's copy.

use tokio::sync::mpsc;
use vesta_client::Error;
use vesta_tests::deployment::{DOMAIN, SingleServer, free_address};
use vesta_tests::with_timeout;

use super::{Site, retract};
use crate::federation::components::{COMPONENT_DOMAIN, new_component, server_options, start_component};
use crate::fixtures::{account_jid, run_ctl};
use crate::lifecycle::search::Database;
use crate::plugins::online_users;

#[tokio::test]
async fn retraction_reaches_the_copies_of_a_broadcast() {
    let site = Site::start("modules.broadcast.members = true").await;
    let access = &site.server.endpoints;
    let [ann, mut ben] = online_users(access, ["ann", "ben"]).await;
    let offline = account_jid("cy");
    site.add_account(&offline).await;
    run_ctl(access, &format!("group create {DOMAIN} sales")).await;
    run_ctl(access, &format!("group add {DOMAIN} sales {} {} {offline}", ann.bare_jid, ben.bare_jid)).await;
    let send = |id: &str, content: &str| {
        ann.send(format!("<message to='sales@broadcast.{DOMAIN}' type='chat' id='{id}'>{content}</message>"));
    };
    send("one", "<body>first</body>");
    send("edit", "<body>edited</body><replace xmlns='urn:xmpp:message-correct:0' id='one'/>");
    send("r1", &retract("one"));
    send("two", "<body>second</body><origin-id xmlns='urn:xmpp:sid:0' id='origin'/>");
    send("r2", &(retract("two") + "<body>fallback</body>"));
    // A client may use an id again.
    send("same", "<body>third</body>");
    send("same", "<body>fourth</body>");
    // The next broadcast starts only when all members have the one before.
    send("end", "<body>end</body>");
    for parts in [["id='one'", ">first<"], ["id='r1'", "<retract"], ["id='same'", ">fourth<"], ["id='end'", ">end<"]] {
        ben.expect_stanza(&parts).await;
    }
    for owner in [&ann.bare_jid, &ben.bare_jid, &offline] {
        for text in ["first", "edited", "second"] {
            assert!(!site.has_text(owner, text).await, "{owner} has {text}");
        }
        for text in ["third", "fourth"] {
            assert!(site.has_text(owner, text).await, "{owner} lacks {text}");
        }
    }
}

/// Ann broadcasts to Ben, who stays a member, and to Cy, who leaves. Dan gets a direct message with the same id.
#[tokio::test]
async fn retraction_reaches_former_members_and_the_copies_of_an_earlier_release() {
    let site = Site::start("modules.broadcast.members = true").await;
    let access = &site.server.endpoints;
    let [mut ann, mut ben] = online_users(access, ["ann", "ben"]).await;
    let [cy, dan] = ["cy", "dan"].map(account_jid);
    site.add_account(&cy).await;
    site.add_account(&dan).await;
    run_ctl(access, &format!("group create {DOMAIN} sales")).await;
    run_ctl(access, &format!("group add {DOMAIN} sales {} {} {cy}", ann.bare_jid, ben.bare_jid)).await;
    let message = |id: &str, content: &str| {
        format!("<message to='sales@broadcast.{DOMAIN}' type='chat' {id}>{content}</message>")
    };
    ann.send(format!("<message to='{dan}' type='chat' id='new'><body>direct</body></message>"));
    ann.send(message("id='new'", "<body>recent</body>"));
    // Without an id, the copies get the ids that an earlier release gave all copies.
    ann.send(message("", "<body>earlier</body>"));
    ann.send(message("", "<body>edited</body><replace xmlns='urn:xmpp:message-correct:0' id='old'/>"));
    ann.send(message("", "<body>unrelated</body>"));
    ann.send(message("id='sent'", "<body>sent</body>"));
    ben.expect_stanza(&["id='sent'"]).await;
    let add_id = "UPDATE log_entries SET stanza = CAST(replace(stanza, '<message ', '<message id=\"old\" ') AS BLOB) \
                  WHERE peer LIKE 'sales@%' AND instr(stanza, CAST('>earlier<' AS BLOB))";
    Database::Sqlite(access.admin_data_directory.join("vesta.db")).query(add_id).await;
    run_ctl(access, &format!("group remove {DOMAIN} sales {cy}")).await;

    for id in ["new", "old", "unknown"] {
        ann.send(message("", &retract(id)));
    }
    ann.expect_stanza(&["not in your archive"]).await;
    for owner in [&ann.bare_jid, &ben.bare_jid, &cy] {
        for text in ["recent", "earlier", "edited"] {
            assert!(!site.has_text(owner, text).await, "{owner} has {text}");
        }
        assert!(site.has_text(owner, "unrelated").await, "{owner}");
    }
    assert!(site.has_text(&dan, "direct").await);
    assert_eq!(site.search(&dan).await.len(), 1);
}

#[tokio::test]
async fn retraction_reaches_a_former_member_of_another_domain() {
    let listen = free_address(None);
    let server = SingleServer::start_with(&server_options(listen, "[modules.broadcast]\nmembers = true")).await;
    let access = &server.endpoints;
    let (sender, mut received) = mpsc::unbounded_channel();
    let component = new_component(listen, "secret")
        .on_message(move |_, message| std::future::ready(sender.send(message.body).map_err(|_| Error::Closed)));
    let _running = start_component(component).await;
    let [ann] = online_users(access, ["ann"]).await;
    let remote = format!("rob@{COMPONENT_DOMAIN}");
    run_ctl(access, &format!("group create {DOMAIN} sales")).await;
    run_ctl(access, &format!("group add {DOMAIN} sales {} {remote}", ann.bare_jid)).await;
    let send = |id: &str, content: &str| {
        ann.send(format!("<message to='sales@broadcast.{DOMAIN}' type='chat' id='{id}'>{content}</message>"));
    };

    send("one", "<body>first</body>");
    assert_eq!(with_timeout("the copy", received.recv()).await.flatten().as_deref(), Some("first"));
    run_ctl(access, &format!("group remove {DOMAIN} sales {remote}")).await;
    send("two", "<body>second</body>");
    send("r1", &(retract("one") + "<body>retracted</body>"));
    assert_eq!(with_timeout("the retraction", received.recv()).await.flatten().as_deref(), Some("retracted"));
}
