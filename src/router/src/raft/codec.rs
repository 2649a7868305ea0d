//! The on-disk format of votes, entries and snapshots. The format is Vesta's own, so that a new release of openraft or
//! of the storage engine cannot change the meaning of existing files.
//!
//! Numbers are little-endian. `bytes` is a 32-bit length followed by that many bytes. An `option` is a byte 0 or 1,
//! followed by the value if it is 1.
//!
//! ```text
//! record      version (1 byte, 1) · body · checksum (u64: FNV-1a over version and body)
//! vote        term u64 · node u64 · committed byte
//! log id      term u64 · index u64
//! entry       log id · kind byte: 0 blank, 1 batch (bytes), 2 membership
//! membership  count u32 of sets · for each: count u32 of voters, voters u64 · count u32 of members ·
//!             for each: node u64, name bytes, address bytes
//! snapshot    option log id · option log id of the membership · membership · state bytes
//! batch       version (1 byte, 1) · commands, each as bytes, to the end
//! ```
//!
//! Every record carries a version so that later formats can be distinguished. An unknown version is refused.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use openraft::EntryPayload;
use vesta_wire::raft::SNAPSHOT_STATE_BYTES_MAX;

use super::types::{
    CommandBatch, Entry, LogId, Member, Membership, Snapshot, SnapshotMeta, StoredMembership, Vote, log_id,
};

/// Why a record can't be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DecodeError {
    /// The record is truncated or has trailing bytes.
    #[error("the record has the wrong length")]
    Length,
    /// The bytes changed after they were written.
    #[error("the checksum does not match")]
    Checksum,
    /// Written by a newer release.
    #[error("the record has version {0}, and this release knows only version {FORMAT_VERSION}")]
    Version(u8),
    /// A field has an invalid value.
    #[error("the record holds no valid {0}")]
    Value(&'static str),
}

/// The state has more bytes than a snapshot can hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the group's state has {0} bytes, and a snapshot can hold {SNAPSHOT_STATE_BYTES_MAX}")]
pub(crate) struct SnapshotTooLarge(usize);

/// Encodes a vote as a record.
pub(crate) fn encode_vote(vote: &Vote) -> Vec<u8> {
    encode_record(|out| {
        out.put_u64_le(vote.leader_id.term);
        out.put_u64_le(vote.leader_id.voted_for);
        out.put_u8(u8::from(vote.committed));
    })
}

/// Decodes a record written by [`encode_vote`].
pub(crate) fn decode_vote(record: &[u8]) -> Result<Vote, DecodeError> {
    decode_record(record, |body| {
        let term = take_u64(body)?;
        let voted_for = take_u64(body)?;
        let mut vote = Vote::new(term, voted_for);
        vote.committed = take_bool(body)?;
        Ok(vote)
    })
}

/// Encodes a log id as a record.
pub(crate) fn encode_log_id(id: &LogId) -> Vec<u8> {
    encode_record(|out| put_log_id(out, id))
}

/// Decodes a record written by [`encode_log_id`].
pub(crate) fn decode_log_id(record: &[u8]) -> Result<LogId, DecodeError> {
    decode_record(record, take_log_id)
}

/// Encodes an entry as a record.
pub(crate) fn encode_entry(entry: &Entry) -> Vec<u8> {
    encode_record(|out| {
        put_log_id(out, &entry.log_id);
        match &entry.payload {
            EntryPayload::Blank => out.put_u8(PAYLOAD_TAG_BLANK),
            EntryPayload::Normal(CommandBatch(bytes)) => {
                out.put_u8(PAYLOAD_TAG_BATCH);
                put_bytes(out, bytes);
            }
            EntryPayload::Membership(membership) => {
                out.put_u8(PAYLOAD_TAG_MEMBERSHIP);
                put_membership(out, membership);
            }
        }
    })
}

/// Decodes a record written by [`encode_entry`].
pub(crate) fn decode_entry(record: &[u8]) -> Result<Entry, DecodeError> {
    decode_record(record, |body| {
        let log_id = take_log_id(body)?;
        let payload = match take_u8(body)? {
            PAYLOAD_TAG_BLANK => EntryPayload::Blank,
            PAYLOAD_TAG_BATCH => EntryPayload::Normal(CommandBatch(Bytes::copy_from_slice(take_bytes(body)?))),
            PAYLOAD_TAG_MEMBERSHIP => EntryPayload::Membership(take_membership(body)?),
            _ => return Err(DecodeError::Value("kind of entry")),
        };
        Ok(Entry { log_id, payload })
    })
}

/// Encodes a snapshot as a record.
///
/// # Errors
/// [`SnapshotTooLarge`]: the state, which grows with the cluster's use, exceeds the snapshot size limit.
pub(crate) fn encode_snapshot(snapshot: &Snapshot) -> Result<Vec<u8>, SnapshotTooLarge> {
    check_size(snapshot.snapshot.len())?;
    Ok(encode_record(|out| {
        put_optional_log_id(out, snapshot.meta.last_log_id.as_ref());
        put_optional_log_id(out, snapshot.meta.last_membership.log_id().as_ref());
        put_membership(out, snapshot.meta.last_membership.membership());
        put_bytes(out, &snapshot.snapshot);
    }))
}

fn check_size(state_bytes: usize) -> Result<(), SnapshotTooLarge> {
    if state_bytes <= SNAPSHOT_STATE_BYTES_MAX { Ok(()) } else { Err(SnapshotTooLarge(state_bytes)) }
}

/// Decodes a record written by [`encode_snapshot`].
pub(crate) fn decode_snapshot(record: &[u8]) -> Result<Snapshot, DecodeError> {
    decode_record(record, |body| {
        let last_log_id = take_optional_log_id(body)?;
        let membership_id = take_optional_log_id(body)?;
        let last_membership = StoredMembership::new(membership_id, take_membership(body)?);
        let state = Bytes::copy_from_slice(take_bytes(body)?);
        Ok(Snapshot { meta: SnapshotMeta { last_log_id, last_membership }, snapshot: state })
    })
}

/// Encodes one part of the node's identity, such as its disk id, as an on-disk record.
pub(crate) fn encode_value(value: &[u8]) -> Vec<u8> {
    encode_record(|out| put_bytes(out, value))
}

/// Decodes a record written by [`encode_value`].
pub(crate) fn decode_value(record: &[u8]) -> Result<Bytes, DecodeError> {
    decode_record(record, |body| Ok(Bytes::copy_from_slice(take_bytes(body)?)))
}

/// Puts commands into one batch, in their order.
pub(crate) fn encode_batch<'a>(commands: impl IntoIterator<Item = &'a Bytes>) -> CommandBatch {
    let mut out = BytesMut::new();
    out.put_u8(FORMAT_VERSION);
    for command in commands {
        put_bytes(&mut out, command);
    }
    CommandBatch(out.freeze())
}

/// The commands of a batch, in their order; each shares the batch's memory.
pub(crate) fn decode_batch(batch: &CommandBatch) -> Result<Vec<Bytes>, DecodeError> {
    let mut rest = batch.0.clone();
    check_version(take_u8(&mut rest)?)?;
    let mut commands = Vec::new();
    while rest.has_remaining() {
        let length = take_u32(&mut rest)? as usize;
        if rest.len() < length {
            return Err(DecodeError::Length);
        }
        commands.push(rest.split_to(length));
    }
    Ok(commands)
}

/// 64-bit FNV-1a. Any single changed byte changes it, which suffices to detect corruption. It does not protect against
/// tampering.
pub(crate) fn checksum(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3))
}

/// Builds a record: the version, the bytes that `body` writes, and the checksum.
fn encode_record(body: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut record = vec![FORMAT_VERSION];
    body(&mut record);
    let sum = checksum(&record);
    record.put_u64_le(sum);
    record
}

/// Verifies a record's checksum and version, and decodes the rest with `body`, which must consume all of it.
fn decode_record<T>(record: &[u8], body: impl FnOnce(&mut &[u8]) -> Result<T, DecodeError>) -> Result<T, DecodeError> {
    let (covered, sum) = record.split_last_chunk::<8>().ok_or(DecodeError::Length)?;
    if checksum(covered) != u64::from_le_bytes(*sum) {
        return Err(DecodeError::Checksum);
    }
    let mut rest = covered;
    check_version(take_u8(&mut rest)?)?;
    let value = body(&mut rest)?;
    if rest.is_empty() { Ok(value) } else { Err(DecodeError::Length) }
}

fn check_version(version: u8) -> Result<(), DecodeError> {
    if version == FORMAT_VERSION { Ok(()) } else { Err(DecodeError::Version(version)) }
}

fn put_bytes(out: &mut impl BufMut, bytes: &[u8]) {
    out.put_u32_le(
        u32::try_from(bytes.len()).expect("the snapshot size is checked, and all other values are far smaller"),
    );
    out.put_slice(bytes);
}

fn put_log_id(out: &mut Vec<u8>, id: &LogId) {
    out.put_u64_le(id.committed_leader_id().term);
    out.put_u64_le(id.index());
}

fn put_optional_log_id(out: &mut Vec<u8>, id: Option<&LogId>) {
    out.put_u8(u8::from(id.is_some()));
    if let Some(id) = id {
        put_log_id(out, id);
    }
}

fn put_membership(out: &mut Vec<u8>, membership: &Membership) {
    put_count(out, membership.get_joint_config().len());
    for set in membership.get_joint_config() {
        put_count(out, set.len());
        set.iter().for_each(|node| out.put_u64_le(*node));
    }
    put_count(out, membership.nodes().count());
    for (node, member) in membership.nodes() {
        out.put_u64_le(*node);
        put_bytes(out, member.name.as_bytes());
        put_bytes(out, member.address.as_bytes());
    }
}

fn put_count(out: &mut Vec<u8>, count: usize) {
    out.put_u32_le(u32::try_from(count).expect("a group has a handful of members"));
}

fn take_u8(body: &mut impl Buf) -> Result<u8, DecodeError> {
    body.try_get_u8().map_err(|_| DecodeError::Length)
}

fn take_u32(body: &mut impl Buf) -> Result<u32, DecodeError> {
    body.try_get_u32_le().map_err(|_| DecodeError::Length)
}

fn take_u64(body: &mut &[u8]) -> Result<u64, DecodeError> {
    body.try_get_u64_le().map_err(|_| DecodeError::Length)
}

fn take_bool(body: &mut &[u8]) -> Result<bool, DecodeError> {
    match take_u8(body)? {
        0 => Ok(false),
        1 => Ok(true),
        _ => Err(DecodeError::Value("flag")),
    }
}

fn take_bytes<'a>(body: &mut &'a [u8]) -> Result<&'a [u8], DecodeError> {
    let length = take_u32(body)? as usize;
    let (bytes, rest) = body.split_at_checked(length).ok_or(DecodeError::Length)?;
    *body = rest;
    Ok(bytes)
}

fn take_text(body: &mut &[u8]) -> Result<Arc<str>, DecodeError> {
    std::str::from_utf8(take_bytes(body)?).map(Arc::from).map_err(|_| DecodeError::Value("text"))
}

fn take_log_id(body: &mut &[u8]) -> Result<LogId, DecodeError> {
    let term = take_u64(body)?;
    let index = take_u64(body)?;
    Ok(log_id(term, index))
}

fn take_optional_log_id(body: &mut &[u8]) -> Result<Option<LogId>, DecodeError> {
    if take_bool(body)? { take_log_id(body).map(Some) } else { Ok(None) }
}

fn take_membership(body: &mut &[u8]) -> Result<Membership, DecodeError> {
    let mut sets = Vec::new();
    for _ in 0..take_u32(body)? {
        let mut set = BTreeSet::new();
        for _ in 0..take_u32(body)? {
            set.insert(take_u64(body)?);
        }
        sets.push(set);
    }
    let mut members = BTreeMap::new();
    for _ in 0..take_u32(body)? {
        let node = take_u64(body)?;
        members.insert(node, Member { name: take_text(body)?, address: take_text(body)? });
    }
    super::types::membership(sets, members).map_err(|_| DecodeError::Value("membership"))
}

/// The version that this release writes.
const FORMAT_VERSION: u8 = 1;

const PAYLOAD_TAG_BLANK: u8 = 0;
const PAYLOAD_TAG_BATCH: u8 = 1;
const PAYLOAD_TAG_MEMBERSHIP: u8 = 2;

#[cfg(test)]
mod tests {
    use super::*;

    fn members(nodes: &[u64]) -> BTreeMap<u64, Member> {
        nodes
            .iter()
            .map(|node| (*node, Member { name: format!("router-{node}").into(), address: "a:1".into() }))
            .collect()
    }

    fn joint_membership() -> Membership {
        Membership::new(vec![BTreeSet::from([1, 2]), BTreeSet::from([2, 3])], members(&[1, 2, 3, 4])).unwrap()
    }

    #[test]
    fn votes_and_log_ids_round_trip() {
        for vote in [Vote::new(7, 3), Vote::new_committed(u64::MAX, 1)] {
            assert_eq!(decode_vote(&encode_vote(&vote)).unwrap(), vote);
        }
        assert_eq!(decode_log_id(&encode_log_id(&log_id(4, 9))).unwrap(), log_id(4, 9));
        assert_eq!(decode_value(&encode_value(b"cluster")).unwrap(), "cluster");
    }

    #[test]
    fn entries_of_every_kind_round_trip() {
        let batch = encode_batch(&[Bytes::from_static(b"bind"), Bytes::new()]);
        for payload in [EntryPayload::Blank, EntryPayload::Normal(batch), EntryPayload::Membership(joint_membership())]
        {
            let entry = Entry { log_id: log_id(2, 5), payload };
            assert_eq!(decode_entry(&encode_entry(&entry)).unwrap(), entry);
        }
    }

    #[test]
    fn snapshots_round_trip_through_the_codec() {
        for (last_log_id, membership) in [(None, Membership::default()), (Some(log_id(3, 8)), joint_membership())] {
            let last_membership = StoredMembership::new(last_log_id, membership);
            let meta = SnapshotMeta { last_log_id, last_membership };
            let snapshot = Snapshot { meta, snapshot: Bytes::from_static(b"state") };
            let read = decode_snapshot(&encode_snapshot(&snapshot).unwrap()).unwrap();
            assert_eq!((read.meta, read.snapshot), (snapshot.meta, snapshot.snapshot));
        }
    }

    #[test]
    fn a_state_that_is_too_large_for_a_record_is_refused() {
        assert_eq!(check_size(SNAPSHOT_STATE_BYTES_MAX), Ok(()));
        assert_eq!(check_size(SNAPSHOT_STATE_BYTES_MAX + 1), Err(SnapshotTooLarge(SNAPSHOT_STATE_BYTES_MAX + 1)));
    }

    #[test]
    fn a_batch_keeps_its_commands_and_their_order() {
        let commands = [Bytes::from_static(b"one"), Bytes::new(), Bytes::from_static(b"three")];
        assert_eq!(decode_batch(&encode_batch(&commands)).unwrap(), commands);
        assert_eq!(decode_batch(&CommandBatch(Bytes::from_static(&[2]))), Err(DecodeError::Version(2)));
        assert_eq!(decode_batch(&CommandBatch(Bytes::from_static(&[1, 9, 0, 0, 0, 7]))), Err(DecodeError::Length));
        assert_eq!(decode_batch(&CommandBatch(Bytes::new())), Err(DecodeError::Length));
    }

    #[test]
    fn every_bit_flip_and_truncation_is_detected() {
        let entry = Entry { log_id: log_id(2, 5), payload: EntryPayload::Membership(joint_membership()) };
        let record = encode_entry(&entry);
        for bit in 0..record.len() * 8 {
            let mut damaged = record.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(decode_entry(&damaged), Err(DecodeError::Checksum), "bit {bit}");
        }
        for length in 0..record.len() {
            assert!(decode_entry(&record[..length]).is_err(), "cut to {length}");
        }
    }

    #[test]
    fn newer_record_format_is_rejected_with_a_version_error() {
        let mut record = vec![2, 0];
        record.put_u64_le(checksum(&[2, 0]));
        assert_eq!(decode_vote(&record), Err(DecodeError::Version(2)));
    }
}
