//! Resumption ids (XEP-0198 §3).
//!
//! An id consists of the session's number and a secret of 128 random bits (T16). Routers receive only the secret's
//! digest, so reading their Raft log or state does not allow resuming a session. The account is taken from the
//! authentication.

use aws_lc_rs::digest::{self, SHA256};
use vesta_wire::SessionId;
use vesta_wire::attach::ResumptionDigest;

use crate::random;

/// A new id for a session, and the digest of its secret.
pub(crate) fn issue_id(session: SessionId) -> (String, ResumptionDigest) {
    let secret = format!("{:032x}", u128::from_be_bytes(random::bytes()));
    let digest = digest_of(&secret);
    (format!("{:x}-{secret}", session.number), digest)
}

/// Parses an id into the session's number and the digest of the secret. Returns `None` if the id is malformed.
pub(super) fn parse_id(id: &str) -> Option<(u64, ResumptionDigest)> {
    let (number, secret) = id.split_once('-')?;
    Some((u64::from_str_radix(number, 16).ok()?, digest_of(secret)))
}

fn digest_of(secret: &str) -> ResumptionDigest {
    let mut bytes = [0; 32];
    bytes.copy_from_slice(digest::digest(&SHA256, secret.as_bytes()).as_ref());
    ResumptionDigest(bytes)
}

#[cfg(test)]
mod tests {
    use vesta_wire::ShardId;

    use super::*;

    #[test]
    fn resumption_id_parses_to_its_session_number_and_issued_digest() {
        let session = SessionId { shard: ShardId(3), number: 0xBEEF };
        let (id, digest) = issue_id(session);
        assert_eq!(parse_id(&id), Some((0xBEEF, digest)));
        let (other, _) = issue_id(session);
        assert_ne!(parse_id(&other), Some((0xBEEF, digest)));
    }

    #[test]
    fn malformed_resumption_id_is_rejected() {
        for id in ["", "-", "x-1", "12", "+-", "ffffffffffffffffff-0"] {
            assert_eq!(parse_id(id), None, "{id}");
        }
    }
}
