//! The protocol between workers and their coordinator. Workers write one line of JSON per message to standard output.
//! The coordinator's only reply is an empty line, which releases a barrier.

use serde::{Deserialize, Serialize};

use super::Barrier;
use crate::progress::Snapshot;
use crate::tally::Tally;

/// One message from a worker.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WorkerMessage {
    /// The worker's progress.
    Progress(Snapshot),
    /// The worker waits at a barrier.
    Gate(Barrier),
    /// The worker has finished with this tally.
    Tally(Tally),
}

impl WorkerMessage {
    /// Serializes the line, without a trailing newline.
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).expect("numbers and strings always serialize")
    }

    /// Parses a line. Returns `None` if it is not a worker's message.
    pub fn parse(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn worker_protocol_lines_round_trip() {
        let mut tally = Tally { timeline: vec![3, 4], accounts: vec!["load1\tsecret".into()], ..Tally::default() };
        tally.add("lost", 2);
        tally.latencies.record(1234);
        let snapshot = Snapshot { stage: "logging in".into(), done: 3, total: 9 };
        for line in
            [WorkerMessage::Progress(snapshot), WorkerMessage::Gate(Barrier::Begin), WorkerMessage::Tally(tally)]
        {
            let text = line.to_json();
            assert!(!text.contains('\n'));
            assert_eq!(WorkerMessage::parse(&text), Some(line));
        }
        assert_eq!(WorkerMessage::parse("lost 3"), None);
    }
}
