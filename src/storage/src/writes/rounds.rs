//! Orders a transaction's writes so that all accounts share their statements.
//!
//! A *round* runs each kind of statement at most once, in the order of [`Phase`]. If an account needs another order,
//! its remaining steps move to the next round. So the number of rounds depends on the busiest account, and not on the
//! number of accounts. It is usually one.

use vesta_engine::store::Change;
use vesta_xmpp::BareJid;
use vesta_xmpp::hash::HashMap;

use super::operation::Operation;

/// A part of a write.
pub(super) struct Step<'a, T> {
    /// The write's index in its batch.
    pub(super) write: usize,
    pub(super) account: &'a BareJid,
    pub(super) action: T,
}

#[derive(Default)]
pub(super) struct Round<'a> {
    /// The operations on accounts themselves, at most one for each name.
    pub(super) operations: Vec<Step<'a, &'a Operation>>,
    pub(super) changes: Vec<Step<'a, &'a Change>>,
    /// The reads of message store states, with their numbers of deduplication keys. At most one for each account.
    pub(super) reads: Vec<Step<'a, u32>>,
}

/// The kinds of statements, in the order in which a round runs them.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    #[default]
    Start,
    Operation,
    /// Values, rosters and collections, which are independent of messages.
    Data,
    /// New messages.
    Append,
    /// Changes to stored messages.
    Update,
    /// Deliveries of offline messages.
    Settle,
    /// Reads of message store states.
    Read,
}

impl Phase {
    fn of(change: &Change) -> Self {
        match change {
            Change::Log(_) => Self::Append,
            Change::LogReplace { .. } | Change::LogWait(_) => Self::Update,
            Change::LogSettle { .. } => Self::Settle,
            _ => Self::Data,
        }
    }
}

/// A transaction's rounds.
#[derive(Default)]
pub(super) struct Plan<'a> {
    pub(super) rounds: Vec<Round<'a>>,
    /// The round and the phase that each account has reached.
    progress: HashMap<&'a BareJid, (usize, Phase)>,
}

impl<'a> Plan<'a> {
    /// Schedules a write after the account's earlier ones.
    pub(super) fn add(&mut self, write: usize, account: &'a BareJid, operation: &'a Operation) {
        // After a rename or a move, the data changes apply to the new name.
        let owner = match operation {
            Operation::BeginRename { new, .. } | Operation::MoveMessages { new, .. } => new,
            _ => account,
        };
        match operation {
            Operation::Change(_) => {}
            Operation::ReadMessageStoreState(recent) => {
                self.advance(account, Phase::Read).reads.push(Step { write, account, action: *recent });
            }
            _ => {
                // A rename must follow the earlier steps of both names, and precede their later ones.
                self.align(account, owner);
                self.advance(account, Phase::Operation).operations.push(Step { write, account, action: operation });
                self.align(account, owner);
            }
        }
        for action in operation.data_changes() {
            self.advance(owner, Phase::of(action)).changes.push(Step { write, account: owner, action });
        }
    }

    /// Records that the account's next step is of the phase `next`, and returns the round for it. That is the following
    /// round if the account has already passed this phase in its current one.
    fn advance(&mut self, account: &'a BareJid, next: Phase) -> &mut Round<'a> {
        let (round, phase) = self.progress.entry(account).or_default();
        let fits = match next {
            // These changes do not depend on messages, so they may run before earlier steps of a later phase.
            Phase::Data => true,
            // A round has at most one operation and one read for each account.
            Phase::Operation | Phase::Read => *phase < next,
            _ => *phase <= next,
        };
        if fits {
            *phase = next.max(*phase);
        } else {
            *round += 1;
            *phase = next;
        }
        if *round == self.rounds.len() {
            self.rounds.push(Round::default());
        }
        &mut self.rounds[*round]
    }

    /// Gives both names of a rename the later one's progress.
    fn align(&mut self, old: &'a BareJid, new: &'a BareJid) {
        if let Some(&later) = self.progress.get(old).max(self.progress.get(new)) {
            self.progress.extend([(old, later), (new, later)]);
        }
    }
}

#[cfg(test)]
mod tests {
    use vesta_engine::Timestamp;
    use vesta_engine::message_store::StoredId;

    use super::*;

    fn accounts() -> [BareJid; 2] {
        ["romeo@example.com", "juliet@example.com"].map(|it| BareJid::parse(it).expect("a JID"))
    }

    fn writes_per_round(writes: &[(&BareJid, &Operation)]) -> Vec<Vec<usize>> {
        let mut plan = Plan::default();
        for (write, (account, operation)) in writes.iter().enumerate() {
            plan.add(write, account, operation);
        }
        Vec::from_iter(plan.rounds.iter().map(|round| {
            Vec::from_iter(round.operations.iter().map(|it| it.write).chain(round.changes.iter().map(|it| it.write)))
        }))
    }

    #[test]
    fn accounts_share_the_rounds_that_their_order_needs() {
        let [romeo, juliet] = &accounts();
        let id = StoredId(1);
        let settle = &Operation::Change(vec![Change::LogSettle { from: id, up_to: id }]);
        let wait = &Operation::Change(vec![Change::LogWait(id)]);
        let writes = [(romeo, settle), (romeo, wait), (juliet, settle), (juliet, wait), (juliet, settle)];
        assert_eq!(writes_per_round(&writes), [vec![0, 2], vec![1, 3, 4]]);
    }

    #[test]
    fn rename_keeps_its_place_among_the_writes_of_both_names() {
        let [old, new] = &accounts();
        let remove = &Operation::Remove;
        let rename = &Operation::BeginRename { new: Box::new(new.clone()), changes: Vec::new(), now: Timestamp(0) };
        assert_eq!(writes_per_round(&[(new, remove), (old, rename), (new, remove)]), [[0], [1], [2]]);
    }
}
