//! Decides who may destroy stored messages.
//!
//! [`Guard::may_destroy`] is the only source of a [`Permit`], and the code that destroys messages takes one. The
//! entrance has already checked whose messages they are: the author of a retraction, a room's moderator or owner, or a
//! command's role and domain. The guard adds the rules that hold at every entrance:
//!
//! | act | a back end needs the scope `delete` | with `retracted_messages = "keep"` |
//! |---|---|---|
//! | retract, moderate or remove a message | yes | its tombstone keeps the content |
//! | delete messages without tombstones | yes | refused |
//! | shorten a room's retention | if the room has messages | refused, except for staff |
//! | destroy a room | no | its archive is kept |
//! | remove an account | no | refused if its archive has messages |
//! | erase an account or a domain | yes | refused, except for staff |
//!
//! *Staff* are the callers whose role covers the host that stores the messages. An erasure reaches into other hosts, so
//! it asks for each archive.
//!
//! Retention destroys messages under every setting, and has no actor who could ask.

use vesta_engine::hooks::{AccountError, Context, Hooks};
use vesta_engine::message_store::{StoredId, StoredQuery, View};
use vesta_engine::{Store, StoreError};
use vesta_management::command::BackEndScope;
use vesta_management::personal_data::Erasure;
use vesta_management::{CommandContext, Database, coded};
use vesta_notice::Notice;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Jid};

use crate::refusal::Refusal;

/// A way to destroy messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Act {
    /// Replaces a message by a tombstone.
    Retract,
    /// Deletes messages and leaves no tombstones.
    Delete,
    /// Makes a room's messages expire earlier.
    ShortenRetention {
        /// Whether the room's archive has messages now.
        has_messages: bool,
    },
    /// Deletes a room's archive together with the room.
    RemoveRoom,
    /// Deletes an account's archive together with the account.
    RemoveAccount {
        /// Whether the account's archive has messages.
        has_messages: bool,
    },
    /// Erases an account, or a domain with its accounts.
    Erase,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Actor {
    /// A client, or the server on a client's behalf.
    User,
    /// The token of an app's back end.
    BackEnd { has_delete_scope: bool },
    /// A caller with a role that covers the host.
    Staff,
    /// A caller with a role that is limited to another host.
    StaffOfOtherHost,
}

/// An actor, and the policy of the host that stores the messages.
#[derive(Clone, Copy, Debug)]
pub struct Guard {
    actor: Actor,
    keeps_all_messages: bool,
}

impl Guard {
    /// The guard for a command's caller, and the messages of the account or room `owner`.
    pub fn for_caller(call: &CommandContext, owner: &BareJid) -> Self {
        let engine = call.engine();
        let host = engine.host_of(owner.domain());
        let actor = if call.is_back_end_caller() {
            Actor::BackEnd { has_delete_scope: call.caller_has_scope(BackEndScope::Delete) }
        } else if call.caller_domain().is_none_or(|domain| Some(domain) == host) {
            Actor::Staff
        } else {
            Actor::StaffOfOtherHost
        };
        let hooks = host.and_then(|host| engine.hooks(host));
        Self { actor, keeps_all_messages: hooks.is_some_and(Hooks::keeps_all_messages) }
    }

    /// The guard for a user, and the messages of the context's account or room.
    pub(crate) fn for_user(context: &Context<'_>) -> Self {
        Self { actor: Actor::User, keeps_all_messages: context.hooks.keeps_all_messages() }
    }

    /// The guard for the sender of a request to the context's room. A command sends its requests from the service's
    /// own address, after it has asked the guard for its caller.
    pub(crate) fn for_requester(context: &Context<'_>, requester: &Jid) -> Self {
        let is_from_service = requester.as_str() == context.account.jid.domain();
        let actor = if is_from_service { Actor::Staff } else { Actor::User };
        Self { actor, ..Self::for_user(context) }
    }

    /// Whether the actor may destroy messages in this way.
    ///
    /// # Errors
    /// See [`Denial`].
    pub fn may_destroy(self, act: Act) -> Result<Permit, Denial> {
        if self.actor == (Actor::BackEnd { has_delete_scope: false }) {
            match act {
                Act::Retract => return Err(Denial::ScopeMissing("<retract/>")),
                Act::Delete | Act::Erase => return Err(Denial::ScopeMissing("DELETE")),
                Act::ShortenRetention { has_messages: true } => return Err(Denial::ScopeMissing("retention_days")),
                // Every back end manages its app's rooms and accounts.
                Act::ShortenRetention { has_messages: false } | Act::RemoveRoom | Act::RemoveAccount { .. } => {}
            }
        }
        if self.keeps_all_messages {
            match act {
                Act::ShortenRetention { .. } | Act::Erase if self.actor == Actor::Staff => {}
                Act::RemoveAccount { has_messages: false } => {}
                Act::RemoveAccount { has_messages: true } => return Err(Denial::AccountHasKeptMessages),
                Act::Retract | Act::Delete | Act::ShortenRetention { .. } | Act::RemoveRoom | Act::Erase => {
                    return Err(Denial::MessagesKept);
                }
            }
        }
        Ok(Permit(()))
    }
}

/// The permit to delete an erased account's messages from the archive of the account or room `owner`. If there is none,
/// the erasure records the owner's host.
pub fn permit_erasure(call: &CommandContext, erasure: &mut Erasure, owner: &BareJid) -> Option<Permit> {
    let permit = Guard::for_caller(call, owner).may_destroy(Act::Erase).ok();
    if permit.is_none() {
        erasure.keeping_hosts.extend(call.engine().host_of(owner.domain()).map(str::to_owned));
    }
    permit
}

/// Whether the archive of an account or room has any message.
///
/// # Errors
/// The store failed.
pub async fn has_archived_messages(store: &dyn Store, owner: &BareJid) -> Result<bool, StoreError> {
    let newest = StoredQuery {
        view: View::Archived,
        peer: None,
        after: None,
        before: None,
        ids: None,
        limit: 1,
        backwards: true,
    };
    Ok(!store.log_page(owner, &newest).await?.is_empty())
}

/// Proves that [`Guard::may_destroy`] has allowed an act.
#[derive(Debug)]
pub struct Permit(());

impl Permit {
    /// Deletes stored messages of an account or room, and returns their number.
    ///
    /// # Errors
    /// The store failed.
    pub async fn delete_messages(
        &self,
        database: &dyn Database,
        owner: &BareJid,
        ids: &[StoredId],
    ) -> Result<u64, StoreError> {
        database.delete_messages(owner, ids).await
    }

    /// Removes the context's account with its messages.
    pub(crate) async fn remove_own_account(self, context: &mut Context<'_>) -> Result<(), AccountError> {
        context.remove_account().await
    }
}

/// Why messages must not be destroyed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Denial {
    /// The back end's token lacks the scope `delete`, which this part of its request needs.
    ScopeMissing(&'static str),
    /// The host keeps all messages.
    MessagesKept,
    /// The host keeps all messages, and the account has some.
    AccountHasKeptMessages,
}

impl Denial {
    fn notice(self) -> Notice {
        match self {
            Self::ScopeMissing(command) => notice!(
                "token-scope-missing",
                "{command} needs a token that was created with the scope {scope}",
                command,
                scope = BackEndScope::Delete.name()
            ),
            Self::MessagesKept => notice!(
                "messages-kept",
                "this domain keeps all messages, because modules.archive.retracted_messages is \"keep\""
            ),
            Self::AccountHasKeptMessages => notice!(
                "account-messages-kept",
                "this domain keeps all messages, so an account that has any can only be locked, or erased by an administrator"
            ),
        }
    }
}

impl From<Denial> for coded::Error {
    fn from(denial: Denial) -> Self {
        let kind = match denial {
            Denial::ScopeMissing(_) => coded::ErrorKind::Forbidden,
            Denial::MessagesKept | Denial::AccountHasKeptMessages => coded::ErrorKind::Conflict,
        };
        kind.because(denial.notice())
    }
}

impl From<Denial> for Refusal {
    fn from(denial: Denial) -> Self {
        Self::because(Condition::NotAllowed, denial.notice())
    }
}
