//! Applies a batch of writes in an open transaction, one [round](super::rounds) after the other. A round runs each kind
//! of statement once, for all accounts together. A *step* is the part of a write that runs in one statement.

use vesta_engine::StoreError;
use vesta_engine::store::Change;
use vesta_xmpp::BareJid;

use super::home::Home;
use super::operation::{Operation, OperationOutput};
use super::queue::{QueuedWrite, WriteOutcome};
use super::rounds::{Plan, Step};
use crate::database::Connection;
use crate::fault::DatabaseFault;
use crate::statements::account_lifecycle::{self, AccountChanges, NewAccount};
use crate::statements::accounts;
use crate::statements::citus::location::Locations;
use crate::statements::data_changes::DataChanges;
use crate::statements::message_store::append::PendingEntries;
use crate::statements::message_store::holders::HolderCache;
use crate::statements::message_store::state::{self, WorkerReader};
use crate::statements::message_store::updates::MessageUpdates;

/// The outcome that each admitted write starts with. A step replaces it if the write is refused, has no effect, or
/// reads a state.
pub(super) const ACCEPTED: WriteOutcome = Ok(OperationOutput::Done(true));

/// The extra inputs of a batch on Citus. There, this module changes only the coordinator, and the batch's lane
/// (`citus_lanes`) changes the worker.
#[derive(Clone, Copy)]
pub(super) struct Distributed<'a> {
    pub(super) workers: WorkerReader<'a>,
    pub(super) locations: &'a Locations,
    /// Whether all routers support claims, so that inbox values are stored on the workers.
    pub(super) allows_claims: bool,
}

/// The writes of one transaction.
pub(super) struct Batch<'a> {
    pub(super) writes: &'a [QueuedWrite],
    /// For each write, initially [`ACCEPTED`] or the reason for leaving it out.
    pub(super) outcomes: Vec<WriteOutcome>,
    /// Whether to leave out the writes for missing accounts, and to tolerate messages that are already stored.
    pub(super) is_retry: bool,
    pub(super) distributed: Option<Distributed<'a>>,
    /// The rows of the index `message_holders` that are known to be stored.
    pub(super) holders: &'a mut HolderCache,
}

impl<'a> Batch<'a> {
    /// Runs the writes and sets their outcomes. Returns the writes that were not left out.
    pub(super) async fn apply(
        &mut self,
        connection: &mut Connection,
    ) -> Result<Vec<(&'a BareJid, &'a Operation)>, DatabaseFault> {
        let mut plan = Plan::default();
        for (index, write) in self.writes.iter().enumerate() {
            if self.outcomes[index].is_ok() {
                plan.add(index, &write.account, &write.operation);
            }
        }
        for round in plan.rounds {
            self.change_accounts(connection, &round.operations).await?;
            if self.is_retry {
                self.refuse_missing_accounts(connection, &round.changes).await?;
            }
            self.change_data(connection, &round.changes).await?;
            self.read_message_store_states(connection, &round.reads).await?;
        }
        let mut applied = Vec::new();
        for (write, outcome) in self.writes.iter().zip(&self.outcomes) {
            if outcome.is_ok() {
                applied.push((&write.account, &write.operation));
            }
        }
        Ok(applied)
    }

    /// Runs a round's reads, and makes each state the outcome of its write.
    async fn read_message_store_states(
        &mut self,
        connection: &mut Connection,
        steps: &[Step<'a, u32>],
    ) -> Result<(), DatabaseFault> {
        let reads = Vec::from_iter(steps.iter().map(|step| (step.account, step.action)));
        let on_workers = self.distributed.map(|it| (it.workers, it.locations));
        let states = state::load(connection, &reads, on_workers).await?;
        for (step, state) in steps.iter().zip(states) {
            self.outcomes[step.write] = Ok(OperationOutput::MessageStoreState(state));
        }
        Ok(())
    }

    /// Runs a round's operations on accounts, and records whether each had an effect. Most share their statements.
    /// Renames, moves and revocations of logins are rare, and run one by one.
    async fn change_accounts(
        &mut self,
        connection: &mut Connection,
        steps: &[Step<'a, &'a Operation>],
    ) -> Result<(), DatabaseFault> {
        let workers = self.distributed.map(|it| it.workers);
        let mut changes = AccountChanges::default();
        let mut changed_singly = Vec::new();
        for &Step { account, action, .. } in steps {
            if action.changes_owner() {
                self.holders.forget(account.as_str());
            }
            let has_effect = run_single_operation(connection, account, action, workers).await?;
            if has_effect {
                changed_singly.push(account.to_string());
            }
            add_shared_changes(&mut changes, account, action);
        }
        let mut changed = changes.write(connection, workers).await?;
        changed.extend(changed_singly);
        for step in steps {
            self.outcomes[step.write] = Ok(OperationOutput::Done(changed.contains(step.account.as_str())));
        }
        Ok(())
    }

    /// Refuses the writes that would insert rows for an account that does not exist.
    async fn refuse_missing_accounts(
        &mut self,
        connection: &mut Connection,
        steps: &[Step<'a, &'a Change>],
    ) -> Result<(), DatabaseFault> {
        let mut steps = Vec::from_iter(steps);
        steps.dedup_by_key(|step| step.write);
        steps.retain(|step| self.writes[step.write].operation.needs_account());
        let mut accounts = Vec::from_iter(steps.iter().map(|step| step.account));
        accounts.sort_unstable();
        accounts.dedup();
        let existing = account_lifecycle::existing(connection, &accounts).await?;
        for step in steps.iter().filter(|step| !existing.contains(step.account.as_str())) {
            self.outcomes[step.write] = Err(StoreError::Broken(format!("the account {} does not exist", step.account)));
        }
        Ok(())
    }

    /// Writes a round's data changes. Skips the changes of refused writes, and of operations that have had no effect.
    async fn change_data(
        &mut self,
        connection: &mut Connection,
        steps: &[Step<'a, &'a Change>],
    ) -> Result<(), DatabaseFault> {
        let mut entries = PendingEntries::new(self.is_retry);
        let mut updates = MessageUpdates::default();
        let mut data = DataChanges::default();
        for &Step { write, account, action } in steps.iter().filter(|step| self.outcomes[step.write] == ACCEPTED) {
            let is_on_worker = self.distributed.is_some_and(|it| Home::of(action, it.allows_claims) == Home::Worker);
            // The values of a renamed or replaced account are stored on the coordinator, until the account's next claim
            // moves them to its worker.
            let is_left_to_lane = is_on_worker && !self.writes[write].operation.changes_owner();
            if is_left_to_lane {
                continue;
            }
            let name = account.as_str();
            match action {
                Change::Log(entry) => entries.push(account, entry),
                Change::LogReplace { id, stanza } => updates.replace_stanza(account, *id, stanza),
                Change::LogWait(id) => updates.mark_offline(account, *id),
                Change::LogSettle { from, up_to } => updates.mark_delivered(account, *from, *up_to),
                Change::RosterPut { version, item } => {
                    data.set_contact([name, item.contact.as_str()], *version, Some(item))
                }
                Change::RosterRemove { version, contact } => data.set_contact([name, contact.as_str()], *version, None),
                Change::DataPut { key, value } => data.set_value([name, key], Some(value)),
                Change::DataRemove { key } => data.set_value([name, key], None),
                Change::ItemPut { collection, key, position, value } => {
                    data.put_item([name, collection], key, *position, value)
                }
                Change::ItemsRemove { collection, positions } => data.remove_items([name, collection], positions),
            }
        }
        entries.flush(connection, self.holders).await?;
        updates.write(connection).await?;
        data.write(connection).await
    }
}

/// Runs an operation that needs statements of its own, and returns whether it had an effect. Returns `false` for all
/// other operations.
async fn run_single_operation(
    connection: &mut Connection,
    account: &BareJid,
    operation: &Operation,
    workers: Option<WorkerReader<'_>>,
) -> Result<bool, DatabaseFault> {
    match operation {
        Operation::IncrementGeneration(change) => accounts::increment_generation(connection, account, change).await,
        Operation::MoveMessages { new, .. } => accounts::move_messages(connection, account, new, workers).await,
        Operation::BeginRename { new, now, .. } => accounts::move_account(connection, account, new, *now).await,
        _ => Ok(false),
    }
}

/// Adds the part of an operation that shares its statements with other accounts.
fn add_shared_changes<'a>(changes: &mut AccountChanges<'a>, account: &'a BareJid, operation: &'a Operation) {
    match operation {
        Operation::Create { credentials, id, now } => {
            changes.created.push(NewAccount { account, credentials: Some(credentials), id: id.as_ref(), now: *now });
        }
        Operation::Replace { now, .. } => {
            changes.removed.push(account);
            changes.created.push(NewAccount { account, credentials: None, id: None, now: *now });
        }
        Operation::SetCredentials(credentials) => changes.credentials.push((account, credentials)),
        Operation::Remove => changes.removed.push(account),
        Operation::BeginRemoval => {
            changes.removed.push(account);
            changes.begun_removals.push(account);
        }
        Operation::FinishRemoval => changes.finished_removals.push(account),
        Operation::IncrementGeneration(change) => {
            if let Some(credentials) = change.credentials.as_ref() {
                changes.credentials.push((account, credentials));
            }
        }
        Operation::MoveMessages { .. }
        | Operation::BeginRename { .. }
        | Operation::Change(_)
        | Operation::ReadMessageStoreState(_) => {}
    }
}
