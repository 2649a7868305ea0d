//! What a session is owed whose client is away: stanzas that its shard's leader alone has, since no connection manager takes them.
//!
//! Whoever sent them waits until a manager has them, and has them sent again should the leader be lost (see [`super::outbox`]). That can't go
//! on for as long as a session may wait for its client. So the shard remembers which entries of the account's log are owed; then nobody
//! waits for them any more, and the next leader finds them in the log. What is in no log the shard keeps itself: [`deposit`].
//!
//! Entry by entry, since a new leader does not know the rest: an entry may be in the log whose sender waits still, and will send it again.

use std::sync::Arc;

use vesta_engine::SessionKey;
use vesta_engine::log::LogId;
use vesta_wire::Sequence;

use super::deposit;
use super::leading::Leading;
use super::ports::ShardPorts;
use super::state::{Command, Debt};
use super::work::Work;

/// How many entries a proposal speaks of, up to what one session may be owed above that: more would keep back everything else.
const ENTRIES_AT_ONCE: usize = 10_000;

/// Has the shard remember what is held for these sessions and waited for, and nobody wait any longer. Where the shard can't agree, they go
/// on waiting; so do the last ones of very many, until they are asked for again.
pub async fn remember(leading: &Leading, sessions: &[SessionKey]) {
    deposit::make(leading, sessions, Sequence(0)).await;
    let debt = |key: &SessionKey| Debt { key: *key, more: leading.delivery.awaited(*key), got: Vec::new() };
    let debts = first_of(sessions.iter().map(debt));
    if debts.is_empty() {
        return;
    }
    if leading.propose(Command::Owe { debts: debts.clone() }).await.is_ok() {
        for Debt { key, more, .. } in debts {
            leading.delivery.release(key, |stanza| more.binary_search(&LogId(stanza.logged_by_account())).is_ok());
        }
    }
}

/// As many debts as one proposal takes.
fn first_of(debts: impl Iterator<Item = Debt>) -> Vec<Debt> {
    let mut entries = 0;
    let has_room = |debt: &Debt| {
        let has_room = entries < ENTRIES_AT_ONCE;
        entries += debt.more.len() + debt.got.len();
        has_room
    };
    debts.filter(|debt| !debt.more.is_empty() || !debt.got.is_empty()).take_while(has_room).collect()
}

/// What a session is owed that goes on over another stream, whose client has everything up to `delivered`: only this leader has what is sent
/// again from here on, until the new manager has it.
pub fn on_resumption(leading: &Leading, key: SessionKey, delivered: Sequence) -> Vec<LogId> {
    let got = leading.delivery.got(key, delivered);
    let mut owed = leading.delivery.open(key, delivered);
    // What an earlier leader owed may not be read yet.
    owed.extend(owed_to(leading, key).into_iter().filter(|entry| !got.has(entry.0)));
    owed.sort_unstable();
    owed.dedup();
    owed
}

/// Forgets what sessions were owed and have got.
pub fn settle(leading: &Arc<Leading>) {
    let attached =
        owing(leading).into_iter().filter(|key| !leading.is_detached(*key) && leading.delivery.is_whole(*key));
    let debt = |key| {
        let got = leading.delivery.got(key, Sequence(0));
        let got = owed_to(leading, key).into_iter().filter(|entry| got.has(entry.0)).collect();
        Debt { key, more: Vec::new(), got }
    };
    let debts = first_of(attached.map(debt));
    if !debts.is_empty() {
        let leader = leading.clone();
        // Where the shard can't agree, with the next sweep.
        leading.spawn(async move { drop(leader.propose(Command::Owe { debts }).await) });
    }
}

/// A new leader begins with what earlier ones owed: before anything that comes now (P3).
pub fn begin(leading: &Arc<Leading>) {
    deposit::inherit(leading);
    for key in owing(leading) {
        if let Some(account) = leading.account_of(key) {
            leading.submit_or_refuse(&account, Work::Repay { session: key.number });
        }
    }
}

/// The sessions that are owed something.
fn owing(leading: &Leading) -> Vec<SessionKey> {
    leading.group.read(|machine| {
        let owing = machine.0.all().filter(|it| it.resumption.as_ref().is_some_and(|it| !it.owed.is_empty()));
        owing.map(|record| record.session.key).collect()
    })
}

fn owed_to(leading: &Leading, key: SessionKey) -> Vec<LogId> {
    leading.group.read(|machine| {
        let resumption = machine.0.record(key).and_then(|record| record.resumption.as_ref());
        resumption.map(|it| it.owed.clone()).unwrap_or_default()
    })
}

/// Sends a session what it is owed, and has not got.
pub async fn repay(leading: &Arc<Leading>, account: &mut vesta_engine::Account, session: u64) {
    let Some(key) = leading.group.read(|machine| machine.0.of_number(session).map(|it| it.session.key)) else { return };
    let (owed, ports) = (owed_to(leading, key), ShardPorts::new(leading));
    if let Err(error) = leading.router.engine.send_again(account, key, &owed, &ports).await {
        tracing::warn!(account = %account.jid, %error, "cannot load messages for redelivery; retrying");
        leading.retry(&account.jid, Work::Repay { session });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proposal_speaks_of_so_many_entries_and_the_next_one_of_the_rest() {
        let debt = |number, entries: usize| Debt {
            key: SessionKey { number, epoch: 1 },
            more: (0..entries as u64).map(LogId).collect(),
            got: Vec::new(),
        };
        let numbers = |debts: Vec<Debt>| debts.iter().map(|debt| debt.key.number).collect::<Vec<_>>();
        let debts = [debt(1, ENTRIES_AT_ONCE - 1), debt(2, 0), debt(3, 2), debt(4, 1)];
        assert_eq!(numbers(first_of(debts.iter().cloned())), [1, 3]);
        assert_eq!(numbers(first_of(debts[3..].iter().cloned())), [4]);
        assert_eq!(numbers(first_of([debt(5, 2 * ENTRIES_AT_ONCE)].into_iter())), [5], "one is never too much");
    }
}
