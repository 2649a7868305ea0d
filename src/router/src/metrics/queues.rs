//! The router's bounded queues (P7).

use vesta_telemetry::Queue;

pub(crate) static ACCOUNT_QUEUE: Queue =
    Queue::new("account", "Events waiting for an account or entity. When full, senders get `resource-constraint`.");
pub(crate) static OUTBOX_QUEUE: Queue = Queue::new(
    "outbox",
    "Stanzas that a session's client has not acknowledged. When nearly full, a flooding sender gets `resource-constraint`. When full, the session ends.",
);
pub(crate) static CSI_BUFFER: Queue =
    Queue::new("csi_buffer", "Stanzas buffered for an inactive client. When full, they are sent.");
pub(crate) static FORWARD_QUEUE: Queue =
    Queue::new("forward", "Stanzas on their way to shard leaders. When full, senders get `resource-constraint`.");
pub(crate) static PRESENCE_PROBE_QUEUE: Queue =
    Queue::new("presence_probe", "Presence probes deferred under load. When full, further probes are dropped.");
pub(crate) static MANAGER_LINK_QUEUE: Queue = Queue::new(
    "manager_link",
    "Frames for a connection manager that await sending or a receipt. When full, the link is closed.",
);
pub(crate) static AUTHENTICATION_QUEUE: Queue =
    Queue::new("authentication", "SASL steps waiting or in progress. When full, logins fail temporarily.");
pub(crate) static RAFT_PROPOSAL_QUEUE: Queue =
    Queue::new("raft_proposal", "Commands waiting to be proposed to a Raft group. When full, proposers wait.");
pub(crate) static RAFT_DISK_QUEUE: Queue =
    Queue::new("raft_disk", "Writes waiting for the Raft log's disk. When full, groups wait.");

pub(crate) static PEER_QUEUE: Queue = Queue::new(
    "peer",
    "Messages waiting for another server or a component. When full, senders get `resource-constraint`.",
);

/// All bounded queues.
pub static ALL_QUEUES: [&Queue; 10] = [
    &PEER_QUEUE,
    &ACCOUNT_QUEUE,
    &OUTBOX_QUEUE,
    &CSI_BUFFER,
    &FORWARD_QUEUE,
    &PRESENCE_PROBE_QUEUE,
    &MANAGER_LINK_QUEUE,
    &AUTHENTICATION_QUEUE,
    &RAFT_PROPOSAL_QUEUE,
    &RAFT_DISK_QUEUE,
];
