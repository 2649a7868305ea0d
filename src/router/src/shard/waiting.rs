//! Messages that were being handed on when the leader was lost ([`vesta_engine::Engine::hand_on`]).
//!
//! Whoever takes messages is handed what waits: where something waits for them all the same, an earlier leader has not come to the end of it.
//! So a new one asks the store about all of them at once, and goes on. What has come to them is passed over: their managers remember as many
//! messages as are handed on before the log says that they wait no longer.

use std::sync::Arc;

use vesta_engine::StoreError;
use vesta_engine::logging::HANDED_ON_MAX;
use vesta_wire::heard::WAITED_MAX;
use vesta_xmpp::BareJid;

use super::leading::{Leading, RETRY_AFTER};
use super::work::Work;

const _: () = assert!(HANDED_ON_MAX as usize <= WAITED_MAX);

/// For how many accounts the store is asked at a time: should it fail at the next ones, these have been seen to.
const AT_ONCE: usize = 1_024;

/// A new leader begins.
pub fn begin(leading: &Arc<Leading>) {
    let mut takers: Vec<BareJid> = leading.group.read(|machine| {
        let takers = machine.0.all().filter(|record| record.session.takes_messages());
        takers.map(|record| record.session.jid.to_bare()).collect()
    });
    if takers.is_empty() {
        return;
    }
    let leader = leading.clone();
    leading.spawn(async move {
        // Not before the shard is led: there may be very many.
        takers.sort_unstable();
        takers.dedup();
        let _ = leader.over.run_until_cancelled(go_on(&leader, &takers)).await;
    });
}

/// The store has failed while an account's messages were handed on. If it is away, that goes on when it answers; the account does not wait.
pub fn failed(leading: &Arc<Leading>, account: &BareJid, error: &StoreError) {
    let (is_first, is_news) = match error {
        StoreError::Unavailable(_) => {
            let mut put_off = leading.put_off.lock();
            (put_off.is_empty(), put_off.insert(account.clone()))
        }
        _ => (false, true),
    };
    // Each message that comes to the account has it tried again.
    if is_news {
        tracing::warn!(%account, %error, "offline message delivery failed; will retry");
    }
    // One task sees to all of them.
    if is_first {
        let leader = leading.clone();
        leading.spawn(async move {
            while leader.over.run_until_cancelled(tokio::time::sleep(RETRY_AFTER)).await.is_some() {
                let answer = leader.over.run_until_cancelled(leader.router.store.ping()).await;
                if matches!(answer, Some(Ok(()))) {
                    let put_off = std::mem::take(&mut *leader.put_off.lock());
                    return put_off.iter().for_each(|account| leader.submit_or_refuse(account, Work::HandOn));
                }
            }
        });
    }
}

/// Whether the clients of all sessions of an account that take messages are away. Then what waits is handed on when [`somebody_came`], and
/// costs nothing until then.
pub fn is_left_to_who_comes(leading: &Leading, account: &BareJid) -> bool {
    let are_away = || {
        leading.group.read(|machine| {
            let mut takers = machine.0.records(account).filter(|record| record.session.takes_messages()).peekable();
            takers.peek().is_some() && takers.all(|record| record.detached().is_some())
        })
    };
    if !are_away() {
        return false;
    }
    leading.away.lock().insert(account.clone());
    // Somebody may have come just before that. Who has come since has taken it out.
    are_away() || !leading.away.lock().remove(account)
}

/// A client of an account is back, or a session has ended or takes messages that did not.
pub fn somebody_came(leading: &Arc<Leading>, account: &BareJid) {
    if leading.away.lock().remove(account) {
        leading.submit_or_refuse(account, Work::HandOn);
    }
}

/// Where the store can't tell, it is asked again a little later.
async fn go_on(leading: &Arc<Leading>, takers: &[BareJid]) {
    let (shard, mut is_away) = (leading.shard, false);
    for takers in takers.chunks(AT_ONCE) {
        let waited_for = loop {
            match leading.router.store.log_waits(takers).await {
                Ok(waited_for) => break waited_for,
                Err(error) => {
                    if !std::mem::replace(&mut is_away, true) {
                        tracing::warn!(%shard, %error, "offline message lookup failed; retrying");
                    }
                    tokio::time::sleep(RETRY_AFTER).await;
                }
            }
        };
        if std::mem::take(&mut is_away) {
            tracing::info!(%shard, "offline message lookup recovered");
        }
        for account in waited_for {
            leading.submit_or_refuse(&account, Work::HandOn);
        }
    }
}
