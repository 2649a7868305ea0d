//! Encodes the commands, outcomes and snapshots of `meta` as protobuf messages. Fields may only be added.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use vesta_wire::attach::RouterInfo;
use vesta_wire::cluster::ClusterId;
use vesta_wire::raft::GroupId;
use vesta_wire::{NodeId, ShardId};

use super::layout::Layout;
use super::layout_codec::{LayoutCommandMessage, LayoutMessage};
use super::state::{MemberStatus, MetaCommand, MetaOutcome, MetaState, Placement, RouterEntry};

/// The bytes are not a valid command, outcome or snapshot.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the meta group's Raft log has an entry that this version cannot read: {0}")]
pub struct MetaCodecError(String);

impl From<prost::DecodeError> for MetaCodecError {
    fn from(error: prost::DecodeError) -> Self {
        Self(error.to_string())
    }
}

#[derive(Clone, PartialEq, Message)]
struct RouterEntryMessage {
    #[prost(uint64, tag = "1")]
    node_id: u64,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(string, tag = "3")]
    address: String,
    #[prost(fixed64, tag = "4")]
    disk_id: u64,
    #[prost(string, tag = "5")]
    zone: String,
    #[prost(uint32, tag = "6")]
    status: u32,
    #[prost(uint32, tag = "7")]
    protocol_version: u32,
}

#[derive(Clone, PartialEq, Message)]
struct PlacementMessage {
    #[prost(uint64, repeated, tag = "1")]
    voters: Vec<u64>,
    #[prost(uint64, repeated, tag = "2")]
    target_voters: Vec<u64>,
    #[prost(uint32, tag = "3")]
    group: u32,
    #[prost(uint64, tag = "4")]
    generation: u64,
    #[prost(uint64, repeated, tag = "5")]
    superseded_targets: Vec<u64>,
    // The shard's Raft groups from before quorum recovery. Routers that decode this field as a single value read the
    // last group.
    #[prost(uint32, repeated, packed = "false", tag = "6")]
    earlier_groups: Vec<u32>,
}

/// Encodes both commands and snapshots. A snapshot carries the whole state.
#[derive(Clone, PartialEq, Message)]
struct MetaMessage {
    #[prost(uint32, tag = "1")]
    kind: u32,
    #[prost(fixed64, optional, tag = "2")]
    cluster: Option<u64>,
    #[prost(uint32, tag = "3")]
    shard_count: u32,
    #[prost(message, repeated, tag = "4")]
    routers: Vec<RouterEntryMessage>,
    #[prost(message, repeated, tag = "5")]
    placement: Vec<PlacementMessage>,
    #[prost(uint64, tag = "6")]
    last_node_id: u64,
    #[prost(uint64, tag = "7")]
    generation: u64,
    #[prost(uint32, tag = "8")]
    shard: u32,
    #[prost(uint64, optional, tag = "9")]
    node: Option<u64>,
    #[prost(uint32, optional, tag = "10")]
    desired_router_count: Option<u32>,
    #[prost(uint32, tag = "11")]
    last_group_id: u32,
    #[prost(uint32, tag = "12")]
    feature_level: u32,
    #[prost(message, optional, tag = "13")]
    layout: Option<LayoutMessage>,
    #[prost(oneof = "LayoutCommandMessage", tags = "14, 15, 16, 17, 18, 19, 20")]
    layout_command: Option<LayoutCommandMessage>,
}

const KIND_BOOTSTRAP: u32 = 1;
const KIND_ADMIT: u32 = 2;
// Message kind 3 is retired: it was a command that placed all shards at once.
const KIND_SNAPSHOT: u32 = 4;
const KIND_LEAVE: u32 = 5;
const KIND_RESIZE: u32 = 6;
const KIND_MOVE: u32 = 7;
const KIND_MOVED: u32 = 8;
const KIND_RECOVER: u32 = 9;
const KIND_REMOVE: u32 = 10;
const KIND_RESET_SHARDS: u32 = 11;
const KIND_LAYOUT: u32 = 12;

// The values of `RouterEntryMessage::status`.
const STATUS_STAYING: u32 = 0;
const STATUS_LEAVING: u32 = 1;
const STATUS_REPLACED: u32 = 2;

// The first byte of an encoded outcome.
const OUTCOME_DONE: u8 = 0;
const OUTCOME_ADMITTED: u8 = 1;
const OUTCOME_NAME_TAKEN: u8 = 2;
const OUTCOME_REFUSED: u8 = 3;
const OUTCOME_CLUSTER_FULL: u8 = 4;
const OUTCOME_VERSION_TOO_OLD: u8 = 5;

impl MetaCommand {
    /// Encodes the command as a Raft log entry.
    pub fn encode(&self) -> Bytes {
        let of_kind = |kind| MetaMessage { kind, ..MetaMessage::default() };
        let of_shard = |kind, shard: &ShardId, nodes: &[NodeId]| MetaMessage {
            shard: shard.0,
            placement: vec![PlacementMessage { voters: encode_node_ids(nodes), ..PlacementMessage::default() }],
            ..of_kind(kind)
        };
        let message = match self {
            MetaCommand::Bootstrap { cluster, generation, shard_count, bootstrap_node } => MetaMessage {
                cluster: Some(cluster.0),
                generation: *generation,
                shard_count: *shard_count,
                routers: vec![bootstrap_node.into()],
                ..of_kind(KIND_BOOTSTRAP)
            },
            MetaCommand::Admit { entry, replaces_node } => MetaMessage {
                routers: vec![entry.into()],
                node: replaces_node.map(|node| node.0),
                ..of_kind(KIND_ADMIT)
            },
            MetaCommand::Leave(node) => MetaMessage { node: Some(node.0), ..of_kind(KIND_LEAVE) },
            MetaCommand::Resize(size) => MetaMessage { desired_router_count: *size, ..of_kind(KIND_RESIZE) },
            MetaCommand::Move { shard, target_voters } => of_shard(KIND_MOVE, shard, target_voters),
            MetaCommand::Moved { shard, voters } => of_shard(KIND_MOVED, shard, voters),
            MetaCommand::Recover { shard, generation, recovering_node } => MetaMessage {
                shard: shard.0,
                generation: *generation,
                node: Some(recovering_node.0),
                ..of_kind(KIND_RECOVER)
            },
            MetaCommand::ResetShards { generation, nodes } => {
                // The command is for all shards, so the decoder ignores this field.
                let unused_shard = ShardId(0);
                MetaMessage { generation: *generation, ..of_shard(KIND_RESET_SHARDS, &unused_shard, nodes) }
            }
            MetaCommand::Remove(node) => MetaMessage { node: Some(node.0), ..of_kind(KIND_REMOVE) },
            MetaCommand::Layout(command) => {
                MetaMessage { layout_command: Some(command.clone().into()), ..of_kind(KIND_LAYOUT) }
            }
        };
        message.encode_to_vec().into()
    }

    /// Decodes a command from a Raft log entry.
    ///
    /// # Errors
    /// Fails if the bytes are malformed, lack a required field, or hold an unknown command.
    pub fn decode(bytes: &[u8]) -> Result<Self, MetaCodecError> {
        let mut message = MetaMessage::decode(bytes)?;
        let missing = |field: &str| MetaCodecError(format!("no {field}"));
        let router = message.routers.pop().map(RouterEntry::from).ok_or_else(|| missing("router"));
        let node = message.node.map(NodeId);
        let shard = ShardId(message.shard);
        let voters = message.placement.pop().map(|placement| decode_node_ids(placement.voters)).unwrap_or_default();
        Ok(match message.kind {
            KIND_BOOTSTRAP => MetaCommand::Bootstrap {
                bootstrap_node: router?,
                cluster: ClusterId(message.cluster.ok_or_else(|| missing("cluster"))?),
                generation: message.generation,
                shard_count: message.shard_count,
            },
            KIND_ADMIT => MetaCommand::Admit { entry: router?, replaces_node: node },
            KIND_LEAVE => MetaCommand::Leave(node.ok_or_else(|| missing("node"))?),
            KIND_RESIZE => MetaCommand::Resize(message.desired_router_count),
            KIND_MOVE => MetaCommand::Move { shard, target_voters: voters },
            KIND_MOVED => MetaCommand::Moved { shard, voters },
            KIND_RECOVER => MetaCommand::Recover {
                shard,
                generation: message.generation,
                recovering_node: node.ok_or_else(|| missing("node"))?,
            },
            KIND_RESET_SHARDS => MetaCommand::ResetShards { generation: message.generation, nodes: voters },
            KIND_REMOVE => MetaCommand::Remove(node.ok_or_else(|| missing("node"))?),
            KIND_LAYOUT => MetaCommand::Layout(message.layout_command.ok_or_else(|| missing("layout command"))?.into()),
            other => return Err(MetaCodecError(format!("command {other}"))),
        })
    }
}

impl MetaOutcome {
    /// Encodes the outcome as the state machine's reply: a kind and a number.
    pub fn encode(self) -> Bytes {
        let (kind, number) = match self {
            MetaOutcome::Done => (OUTCOME_DONE, 0),
            MetaOutcome::Admitted(node) => (OUTCOME_ADMITTED, node.0),
            MetaOutcome::NameTaken(node) => (OUTCOME_NAME_TAKEN, node.0),
            MetaOutcome::Refused => (OUTCOME_REFUSED, 0),
            MetaOutcome::ClusterFull => (OUTCOME_CLUSTER_FULL, 0),
            MetaOutcome::VersionTooOld(level) => (OUTCOME_VERSION_TOO_OLD, u64::from(level)),
        };
        let mut out = vec![kind];
        out.extend_from_slice(&u64::to_be_bytes(number));
        out.into()
    }

    /// Decodes an outcome from the state machine's reply.
    ///
    /// # Errors
    /// Fails if the bytes are truncated or hold an unknown outcome.
    pub fn decode(bytes: &[u8]) -> Result<Self, MetaCodecError> {
        let (kind, number_bytes) = bytes.split_first().ok_or(MetaCodecError("an empty outcome".into()))?;
        let number = <[u8; 8]>::try_from(number_bytes).map(u64::from_be_bytes);
        Ok(match (*kind, number) {
            (OUTCOME_DONE, _) => MetaOutcome::Done,
            (OUTCOME_ADMITTED, Ok(node)) => MetaOutcome::Admitted(NodeId(node)),
            (OUTCOME_NAME_TAKEN, Ok(node)) => MetaOutcome::NameTaken(NodeId(node)),
            (OUTCOME_REFUSED, _) => MetaOutcome::Refused,
            (OUTCOME_CLUSTER_FULL, _) => MetaOutcome::ClusterFull,
            (OUTCOME_VERSION_TOO_OLD, Ok(level)) => MetaOutcome::VersionTooOld(level as u32),
            (kind, _) => return Err(MetaCodecError(format!("outcome {kind}"))),
        })
    }
}

impl MetaState {
    /// Encodes the whole state as a snapshot.
    pub fn encode(&self) -> Bytes {
        MetaMessage {
            kind: KIND_SNAPSHOT,
            cluster: self.cluster.map(|cluster| cluster.0),
            routers: self.routers.values().map(RouterEntryMessage::from).collect(),
            placement: self.placement.iter().map(PlacementMessage::from).collect(),
            last_node_id: self.last_node_id,
            last_group_id: self.last_group_id,
            desired_router_count: self.desired_router_count,
            feature_level: self.feature_level,
            generation: self.bootstrap_generation,
            layout: (self.layout != Layout::default()).then(|| self.layout.clone().into()),
            ..MetaMessage::default()
        }
        .encode_to_vec()
        .into()
    }

    /// Decodes a snapshot written by [`MetaState::encode`].
    ///
    /// # Errors
    /// Fails if the bytes are malformed or are not a snapshot.
    pub fn decode(bytes: &[u8]) -> Result<Self, MetaCodecError> {
        let message = MetaMessage::decode(bytes)?;
        if message.kind != KIND_SNAPSHOT {
            return Err(MetaCodecError(format!("kind {} where a snapshot should be", message.kind)));
        }
        let routers = message.routers.into_iter().map(RouterEntry::from);
        Ok(Self {
            cluster: message.cluster.map(ClusterId),
            bootstrap_generation: message.generation,
            routers: routers.map(|entry| (entry.info.node, entry)).collect(),
            placement: message.placement.into_iter().map(Placement::from).collect(),
            last_node_id: message.last_node_id,
            last_group_id: message.last_group_id,
            desired_router_count: message.desired_router_count,
            feature_level: message.feature_level,
            layout: message.layout.unwrap_or_default().into(),
        })
    }
}

fn encode_node_ids(nodes: &[NodeId]) -> Vec<u64> {
    nodes.iter().map(|node| node.0).collect()
}

fn decode_node_ids(numbers: Vec<u64>) -> Vec<NodeId> {
    numbers.into_iter().map(NodeId).collect()
}

impl From<&Placement> for PlacementMessage {
    fn from(placement: &Placement) -> Self {
        Self {
            voters: encode_node_ids(&placement.voters),
            target_voters: encode_node_ids(&placement.target_voters),
            superseded_targets: encode_node_ids(&placement.superseded_targets),
            group: placement.group.0,
            generation: placement.generation,
            earlier_groups: placement.earlier_groups.iter().map(|group| group.0).collect(),
        }
    }
}

impl From<PlacementMessage> for Placement {
    fn from(message: PlacementMessage) -> Self {
        Self {
            group: GroupId(message.group),
            generation: message.generation,
            voters: decode_node_ids(message.voters),
            target_voters: decode_node_ids(message.target_voters),
            superseded_targets: decode_node_ids(message.superseded_targets),
            earlier_groups: message.earlier_groups.into_iter().map(GroupId).collect(),
        }
    }
}

impl From<&RouterEntry> for RouterEntryMessage {
    fn from(entry: &RouterEntry) -> Self {
        Self {
            node_id: entry.info.node.0,
            name: entry.info.name.to_string(),
            address: entry.info.address.to_string(),
            disk_id: entry.disk_id,
            zone: entry.zone.to_string(),
            status: match entry.status {
                MemberStatus::Staying => STATUS_STAYING,
                MemberStatus::Leaving => STATUS_LEAVING,
                MemberStatus::Replaced => STATUS_REPLACED,
            },
            protocol_version: entry.protocol_version,
        }
    }
}

impl From<RouterEntryMessage> for RouterEntry {
    fn from(message: RouterEntryMessage) -> Self {
        let info = RouterInfo {
            node: NodeId(message.node_id),
            name: Arc::from(message.name),
            address: Arc::from(message.address),
        };
        let status = match message.status {
            STATUS_STAYING => MemberStatus::Staying,
            STATUS_LEAVING => MemberStatus::Leaving,
            _ => MemberStatus::Replaced,
        };
        Self {
            info,
            disk_id: message.disk_id,
            zone: Arc::from(message.zone),
            status,
            protocol_version: message.protocol_version,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::state::BOOTSTRAP_NODE;
    use super::super::state::tests::{bootstrapped_state, router};
    use super::*;

    #[test]
    fn commands_outcomes_and_state_round_trip() {
        let shard = ShardId(3);
        let commands = [
            MetaCommand::Bootstrap {
                cluster: ClusterId(9),
                generation: 6,
                shard_count: 4,
                bootstrap_node: router("sr-0", 1),
            },
            MetaCommand::Admit { entry: router("sr-1", 2), replaces_node: None },
            MetaCommand::Admit { entry: router("sr-1", 3), replaces_node: Some(NodeId(3)) },
            MetaCommand::Admit { entry: router("sr-1", 4), replaces_node: None },
            MetaCommand::Move { shard, target_voters: vec![BOOTSTRAP_NODE, NodeId(4)] },
            MetaCommand::Moved { shard, voters: vec![BOOTSTRAP_NODE, NodeId(4)] },
            MetaCommand::Recover { shard, generation: 7, recovering_node: BOOTSTRAP_NODE },
            MetaCommand::Resize(Some(2)),
            MetaCommand::Admit { entry: router("sr-2", 5), replaces_node: None },
            MetaCommand::Leave(NodeId(4)),
            MetaCommand::Remove(NodeId(4)),
        ];
        let mut state = MetaState::default();
        for (index, command) in commands.into_iter().enumerate() {
            assert_eq!(MetaCommand::decode(&command.encode()).expect("readable"), command);
            let outcome = state.apply(index as u64 + 2, command);
            assert_eq!(MetaOutcome::decode(&outcome.encode()).expect("readable"), outcome);
            assert_eq!(MetaState::decode(&state.encode()).expect("readable"), state);
        }
    }

    #[test]
    fn data_from_a_newer_version_is_refused() {
        let newer = MetaMessage { kind: 99, ..MetaMessage::default() }.encode_to_vec();
        assert!(MetaCommand::decode(&newer).is_err() && MetaState::decode(&newer).is_err());
        assert!(MetaCommand::decode(&bootstrapped_state().encode()).is_err());
    }
}
