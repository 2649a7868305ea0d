//! The columns of the table: the ways in which a user or an operator keeps an actor away from a target.

use super::scene::{ACTOR, ACTOR_HOST, Scene, send_message};
use crate::block_lists::Source;
use crate::transcript::{assert_iq_response, send_iq};

const SHARED_LIST: &str = "lists.example.org/spam";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Guard {
    /// The target blocks the actor (XEP-0191).
    Block,
    /// The same, while the target's sessions use a privacy list that allows everybody.
    BlockUnderActiveList,
    /// The target's sessions use a privacy list that denies the actor everything.
    ActiveList,
    /// The target's default list denies the actor messages and presence, as the client Spark blocks somebody.
    SparkBlock,
    /// The target's host refuses strangers.
    Strangers,
    /// The actor is a new account that has used up its limit.
    NewAccount,
    /// The actor is on a shared block list of the target's host.
    SharedList,
    /// The target's host blocks the actor.
    BlockedUser,
    /// The target's host blocks the actor's domain.
    BlockedDomain,
    /// The target's host allows only a third domain.
    AllowList,
    /// The target's host is isolated.
    Isolation,
    /// The actor's host blocks the target's domain.
    BlockedByActorsHost,
    /// The actor's host is isolated.
    ActorIsolated,
}

impl Guard {
    pub(super) const ALL: [Self; 13] = [
        Self::Block,
        Self::BlockUnderActiveList,
        Self::ActiveList,
        Self::SparkBlock,
        Self::Strangers,
        Self::NewAccount,
        Self::SharedList,
        Self::BlockedUser,
        Self::BlockedDomain,
        Self::AllowList,
        Self::Isolation,
        Self::BlockedByActorsHost,
        Self::ActorIsolated,
    ];

    pub(super) fn needs_two_hosts(self) -> bool {
        matches!(
            self,
            Self::BlockedDomain | Self::AllowList | Self::Isolation | Self::BlockedByActorsHost | Self::ActorIsolated
        )
    }

    pub(super) fn apply(self, scene: &mut Scene) {
        let target_host = scene.target_host;
        match self {
            Self::Block => block(scene),
            Self::BlockUnderActiveList => {
                block(scene);
                use_list(scene, "active", "<item action='allow' order='1'/>");
            }
            Self::ActiveList => use_list(scene, "active", &deny_actor("")),
            Self::SparkBlock => use_list(scene, "default", &deny_actor("<message/><presence-in/><presence-out/>")),
            Self::Strangers => scene.configure(target_host, "strangers.enabled = true"),
            Self::NewAccount => {
                scene.configure(ACTOR_HOST, "new_accounts.strangers_per_day = 1");
                send_message(&scene.actor(), "chat", "first@example.com", "<body>Hello</body>");
            }
            Self::SharedList => {
                let source = Source::try_from(SHARED_LIST.to_owned()).expect("a list");
                source.put_in_world(&scene.world, target_host, ACTOR);
                scene.configure(target_host, &format!("block_lists.sources = ['{SHARED_LIST}']"));
            }
            Self::BlockedUser => scene.configure(target_host, &format!("access_lists.blocked = ['{ACTOR}']")),
            Self::BlockedDomain => scene.configure(target_host, &format!("access_lists.blocked = ['{ACTOR_HOST}']")),
            Self::AllowList => scene.configure(target_host, "access_lists.allowed = ['partner.example']"),
            Self::Isolation => scene.configure(target_host, "isolation.enabled = true"),
            Self::BlockedByActorsHost => {
                scene.configure(ACTOR_HOST, &format!("access_lists.blocked = ['{target_host}']"))
            }
            Self::ActorIsolated => scene.configure(ACTOR_HOST, "isolation.enabled = true"),
        }
    }
}

fn block(scene: &Scene) {
    send_iq(&scene.computer(), "set", "", &format!("<block xmlns='urn:xmpp:blocking'><item jid='{ACTOR}'/></block>"));
}

/// A rule that denies the actor these kinds of traffic, or all if there are none.
pub(super) fn deny_actor(traffic: &str) -> String {
    format!("<item type='jid' value='{ACTOR}' action='deny' order='1'>{traffic}</item>")
}

pub(super) fn privacy_query(content: &str) -> String {
    format!("<query xmlns='jabber:iq:privacy'>{content}</query>")
}

/// Stores a privacy list, and makes it the `active` list of both sessions or the account's `default` list.
fn use_list(scene: &Scene, role: &str, rules: &str) {
    send_iq(&scene.computer(), "set", "", &privacy_query(&format!("<list name='mine'>{rules}</list>")));
    for session in [scene.computer(), scene.phone()] {
        send_iq(&session, "set", "", &privacy_query(&format!("<{role} name='mine'/>")));
        scene.world.forget_received();
        assert_iq_response(&session, "get", "", &privacy_query(""), &format!("<{role} name='mine'"));
    }
}
