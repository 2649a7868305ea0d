//! The *layout*: the division of accounts into a number of shards. Resharding replaces it in three [phases](Phase).

use bytes::Bytes;
use vesta_wire::NodeId;
use vesta_wire::raft::GroupId;

use super::state::{MetaOutcome, MetaState, Placement};
use crate::config::AUTOMATIC_SHARD_COUNT;

/// The replicated state of resharding.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Layout {
    /// The generation in which the current shards began, or 0 if the cluster was never resharded.
    pub generation: u64,
    /// The shards' Raft groups up to this one belong to earlier layouts.
    pub last_retired_group: u32,
    /// The number of shards on which all routers' configurations last agreed.
    pub configured_count: Option<u32>,
    /// The change in progress.
    pub resharding: Option<Resharding>,
}

/// A change of the number of shards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resharding {
    /// The new number of shards.
    pub shard_count: u32,
    /// How far the change has come.
    pub phase: Phase,
    /// The old shards' records, such as room occupants from other servers, as encoded shard commands.
    pub records: Vec<Bytes>,
}

/// The phases of a [`Resharding`], in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The old shards store their sessions' unacked messages and end the sessions.
    Draining,
    /// The old shards' fences are raised to this generation. It is committed first, so that a deposed leader of `meta`
    /// cannot choose a higher one and fence the new shards.
    Fencing(u64),
    /// The new shards elect their leaders.
    Starting,
}

impl Phase {
    /// The phase's name in the cluster's status.
    pub fn name(self) -> &'static str {
        match self {
            Phase::Draining => "draining",
            Phase::Fencing(_) => "fencing",
            Phase::Starting => "starting",
        }
    }
}

/// A step of resharding. A step that does not fit the current phase is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LayoutCommand {
    /// Begins a change to this number of shards.
    Begin(u32),
    /// Records that all routers are configured with this number of shards. Begins a change if they agreed on another
    /// number before.
    Configure(u32),
    /// Discards the records that an interrupted attempt has added.
    ClearRecords,
    /// Adds to [`Resharding::records`].
    AddRecords(Vec<Bytes>),
    /// Enters [`Phase::Fencing`] with this generation.
    Fence(u64),
    /// Replaces the shards by new ones with these voters.
    Switch(Vec<Vec<NodeId>>),
    /// Ends the change.
    Finish,
}

impl MetaState {
    /// The state of resharding.
    pub fn layout(&self) -> &Layout {
        &self.layout
    }

    /// The phase of the resharding in progress.
    pub fn resharding_phase(&self) -> Option<Phase> {
        self.layout.resharding.as_ref().map(|resharding| resharding.phase)
    }

    /// Applies a step of resharding, or refuses it if it does not fit the current phase.
    pub(super) fn change_layout(&mut self, command: LayoutCommand) -> MetaOutcome {
        let newest_generation = self.newest_generation();
        let Some(resharding) = &mut self.layout.resharding else { return self.begin_resharding(command) };
        match (resharding.phase, command) {
            // A repeated request for the change in progress succeeds.
            (_, LayoutCommand::Begin(count)) if count == resharding.shard_count => {}
            (Phase::Draining, LayoutCommand::ClearRecords) => resharding.records.clear(),
            (Phase::Draining, LayoutCommand::AddRecords(records)) => resharding.records.extend(records),
            (Phase::Draining, LayoutCommand::Fence(generation)) if generation > newest_generation => {
                resharding.phase = Phase::Fencing(generation);
            }
            (Phase::Fencing(generation), LayoutCommand::Switch(voters))
                if voters.len() == resharding.shard_count as usize && !voters.iter().any(Vec::is_empty) =>
            {
                resharding.phase = Phase::Starting;
                self.replace_shards(generation, voters);
            }
            (Phase::Starting, LayoutCommand::Finish) => self.layout.resharding = None,
            _ => return MetaOutcome::Refused,
        }
        MetaOutcome::Done
    }

    /// Applies a command while no resharding is in progress.
    fn begin_resharding(&mut self, command: LayoutCommand) -> MetaOutcome {
        let shard_count = match command {
            LayoutCommand::Begin(count) => count,
            LayoutCommand::Configure(count) => {
                let previous_count = self.layout.configured_count.replace(count);
                let has_changed = previous_count.is_some_and(|previous| previous != count);
                if !has_changed || count == AUTOMATIC_SHARD_COUNT {
                    return MetaOutcome::Done;
                }
                count
            }
            _ => return MetaOutcome::Refused,
        };
        if shard_count != self.shard_count() {
            self.layout.resharding = Some(Resharding { shard_count, phase: Phase::Draining, records: Vec::new() });
        }
        MetaOutcome::Done
    }

    /// Retires all shards' groups, and places one new shard with a new group on each list of `voters`.
    fn replace_shards(&mut self, generation: u64, voters: Vec<Vec<NodeId>>) {
        // In a state from an earlier release the field is 0, and the method derives the value from the placements.
        // Those are about to be replaced, so save the value now.
        self.bootstrap_generation = self.bootstrap_generation();
        self.layout.generation = generation;
        self.layout.last_retired_group = self.last_group_id;
        let groups = (self.last_group_id + 1..).map(GroupId);
        self.placement = groups.zip(voters).map(|(group, voters)| Placement::new(group, generation, voters)).collect();
        self.last_group_id += self.shard_count();
    }

    /// Drains the old shards again if one has restarted in a new generation, which the chosen fence may not cover.
    pub(super) fn restart_draining(&mut self) {
        if let Some(Resharding { phase: phase @ Phase::Fencing(_), .. }) = &mut self.layout.resharding {
            *phase = Phase::Draining;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::LayoutCommand::*;
    use super::*;
    use crate::meta::state::tests::bootstrapped_state;
    use crate::meta::state::{BOOTSTRAP_NODE, MetaCommand};

    /// Returns whether the command is accepted. Also checks the encoding of the command and of the resulting state.
    fn apply(state: &mut MetaState, command: LayoutCommand) -> bool {
        let command = MetaCommand::Layout(command);
        assert_eq!(MetaCommand::decode(&command.encode()).as_ref(), Ok(&command));
        let outcome = state.apply(9, command);
        assert_eq!(MetaState::decode(&state.encode()).as_ref(), Ok(&*state));
        outcome == MetaOutcome::Done
    }

    fn switch_to(count: usize) -> LayoutCommand {
        Switch(vec![vec![BOOTSTRAP_NODE]; count])
    }

    #[test]
    fn steps_are_accepted_only_in_order() {
        let mut state = bootstrapped_state();
        let steps = [
            (Fence(7), false),
            (Begin(2), true),
            (Begin(2), true),
            (Begin(4), false),
            (switch_to(2), false),
            (ClearRecords, true),
            (AddRecords(vec![Bytes::from_static(b"occupant")]), true),
            (Fence(6), false),
            (Fence(7), true),
            (Fence(8), false),
            (switch_to(3), false),
            (switch_to(2), true),
            (switch_to(2), false),
            (Finish, true),
            (Begin(2), true),
        ];
        for (step, is_accepted) in steps {
            assert_eq!(apply(&mut state, step.clone()), is_accepted, "{step:?}");
        }
        assert_eq!(state.layout, Layout { generation: 7, last_retired_group: 4, ..Layout::default() });
        assert_eq!(state.placement, [5, 6].map(|group| Placement::new(GroupId(group), 7, vec![BOOTSTRAP_NODE])));
    }

    #[test]
    fn only_a_change_of_the_configured_count_reshards() {
        let mut state = bootstrapped_state();
        for (count, phase) in [(64, None), (64, None), (4, None), (8, Some(Phase::Draining))] {
            assert!(apply(&mut state, Configure(count)));
            assert_eq!(state.resharding_phase(), phase);
        }
    }

    #[test]
    fn automatic_count_keeps_the_shards_until_a_number_is_configured() {
        for before in [vec![], vec![Configure(4)]] {
            let mut state = bootstrapped_state();
            for command in before.into_iter().chain([Configure(AUTOMATIC_SHARD_COUNT)]) {
                assert!(apply(&mut state, command));
                assert_eq!(state.resharding_phase(), None);
            }
            assert!(apply(&mut state, Configure(8)));
            assert_eq!(state.resharding_phase(), Some(Phase::Draining));
        }
    }

    #[test]
    fn database_rollback_during_fencing_drains_again() {
        let mut state = bootstrapped_state();
        assert!(apply(&mut state, Begin(2)) && apply(&mut state, Fence(7)));
        state.apply(9, MetaCommand::ResetShards { generation: 8, nodes: vec![BOOTSTRAP_NODE] });
        assert_eq!(state.resharding_phase(), Some(Phase::Draining));
    }
}
