//! The retraction of a broadcast reaches each member's copy.

use vesta_tests::deployment::DOMAIN;

use super::{Site, retract};
use crate::fixtures::{account_jid, run_ctl};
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
