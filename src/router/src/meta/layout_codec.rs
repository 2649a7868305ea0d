//! The protobuf messages for the [layout](super::layout) and its commands. Fields may only be added.

use bytes::Bytes;
use prost::{Message, Oneof};
use vesta_wire::NodeId;

use super::layout::{Layout, LayoutCommand, Phase, Resharding};

#[derive(Clone, PartialEq, Message)]
pub(super) struct LayoutMessage {
    #[prost(uint64, tag = "1")]
    generation: u64,
    #[prost(uint32, tag = "2")]
    last_retired_group: u32,
    #[prost(uint32, optional, tag = "3")]
    configured_count: Option<u32>,
    #[prost(message, optional, tag = "4")]
    resharding: Option<ReshardingMessage>,
}

#[derive(Clone, PartialEq, Message)]
struct ReshardingMessage {
    #[prost(uint32, tag = "1")]
    shard_count: u32,
    #[prost(uint64, optional, tag = "2")]
    fencing_generation: Option<u64>,
    #[prost(bool, tag = "3")]
    is_starting: bool,
    #[prost(bytes = "bytes", repeated, tag = "4")]
    records: Vec<Bytes>,
}

/// The tags are those of fields in `MetaMessage`. A protobuf `oneof` needs a value in each variant, so the commands
/// without one carry a `bool` that is ignored.
#[derive(Clone, PartialEq, Oneof)]
pub(super) enum LayoutCommandMessage {
    #[prost(uint32, tag = "14")]
    Begin(u32),
    #[prost(uint32, tag = "15")]
    Configure(u32),
    #[prost(bool, tag = "16")]
    ClearRecords(bool),
    #[prost(message, tag = "17")]
    AddRecords(RecordsMessage),
    #[prost(uint64, tag = "18")]
    Fence(u64),
    #[prost(message, tag = "19")]
    Switch(ShardsMessage),
    #[prost(bool, tag = "20")]
    Finish(bool),
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct RecordsMessage {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    records: Vec<Bytes>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ShardsMessage {
    #[prost(message, repeated, tag = "1")]
    shards: Vec<VotersMessage>,
}

#[derive(Clone, PartialEq, Message)]
struct VotersMessage {
    #[prost(uint64, repeated, tag = "1")]
    voters: Vec<u64>,
}

impl From<Layout> for LayoutMessage {
    fn from(Layout { generation, last_retired_group, configured_count, resharding }: Layout) -> Self {
        Self { generation, last_retired_group, configured_count, resharding: resharding.map(Into::into) }
    }
}

impl From<LayoutMessage> for Layout {
    fn from(LayoutMessage { generation, last_retired_group, configured_count, resharding }: LayoutMessage) -> Self {
        Self { generation, last_retired_group, configured_count, resharding: resharding.map(Into::into) }
    }
}

impl From<Resharding> for ReshardingMessage {
    fn from(Resharding { shard_count, phase, records }: Resharding) -> Self {
        let fencing_generation = if let Phase::Fencing(generation) = phase { Some(generation) } else { None };
        Self { shard_count, fencing_generation, is_starting: phase == Phase::Starting, records }
    }
}

impl From<ReshardingMessage> for Resharding {
    fn from(message: ReshardingMessage) -> Self {
        let phase = match message.fencing_generation {
            Some(generation) => Phase::Fencing(generation),
            None if message.is_starting => Phase::Starting,
            None => Phase::Draining,
        };
        Self { shard_count: message.shard_count, phase, records: message.records }
    }
}

impl From<LayoutCommand> for LayoutCommandMessage {
    fn from(command: LayoutCommand) -> Self {
        let encode = |voters: Vec<NodeId>| VotersMessage { voters: voters.iter().map(|node| node.0).collect() };
        match command {
            LayoutCommand::Begin(count) => Self::Begin(count),
            LayoutCommand::Configure(count) => Self::Configure(count),
            LayoutCommand::ClearRecords => Self::ClearRecords(true),
            LayoutCommand::AddRecords(records) => Self::AddRecords(RecordsMessage { records }),
            LayoutCommand::Fence(generation) => Self::Fence(generation),
            LayoutCommand::Switch(shards) => {
                Self::Switch(ShardsMessage { shards: shards.into_iter().map(encode).collect() })
            }
            LayoutCommand::Finish => Self::Finish(true),
        }
    }
}

impl From<LayoutCommandMessage> for LayoutCommand {
    fn from(message: LayoutCommandMessage) -> Self {
        let decode = |shard: VotersMessage| Vec::from_iter(shard.voters.into_iter().map(NodeId));
        match message {
            LayoutCommandMessage::Begin(count) => Self::Begin(count),
            LayoutCommandMessage::Configure(count) => Self::Configure(count),
            LayoutCommandMessage::ClearRecords(_) => Self::ClearRecords,
            LayoutCommandMessage::AddRecords(message) => Self::AddRecords(message.records),
            LayoutCommandMessage::Fence(generation) => Self::Fence(generation),
            LayoutCommandMessage::Switch(message) => Self::Switch(message.shards.into_iter().map(decode).collect()),
            LayoutCommandMessage::Finish(_) => Self::Finish,
        }
    }
}
