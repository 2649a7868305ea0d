//! Contract tests for idempotency keys.

use vesta_management::database::{Database, KeyedRequest};
use vesta_storage::SqlStore;

fn request(key: &str, content: &str, time: u64) -> KeyedRequest {
    KeyedRequest {
        domain: "a.example".into(),
        key_digest: key.into(),
        fingerprint: content.into(),
        message_id: time.to_string(),
        created_at: time,
        is_complete: false,
    }
}

pub async fn idempotency_key_is_free_once_all_attempts_have_failed(store: &SqlStore) {
    let first = request("key", "first", 1);
    let other = request("key", "other", 3);
    for time in [1, 2] {
        assert_eq!(store.begin_keyed_attempt(&request("key", "first", time), 0).await, Ok(Some(first.clone())));
    }
    for holder in [None, Some(other.clone())] {
        assert_eq!(store.end_keyed_attempt(&first, false).await, Ok(()));
        assert_eq!(store.begin_keyed_attempt(&other, 0).await, Ok(holder));
    }
    assert_eq!(store.end_keyed_attempt(&other, true).await, Ok(()));
    assert_eq!(store.begin_keyed_attempt(&other, 0).await, Ok(Some(KeyedRequest { is_complete: true, ..other })));
    let after_expiry = request("key", "other", 9);
    assert_eq!(store.begin_keyed_attempt(&after_expiry, 4).await, Ok(Some(after_expiry)));
}

pub async fn idempotency_keys_expire_and_are_bounded(store: &SqlStore) {
    let takes = async |key, content, time| {
        store.begin_keyed_attempt(&request(key, content, time), 0).await.expect("an answer").is_some()
    };
    for (key, time) in [("a", 1), ("b", 2), ("c", 3)] {
        assert!(takes(key, "first", time).await);
    }
    assert_eq!(store.prune_idempotency_keys("b.example", 9, 0).await, Ok(()));
    assert_eq!(store.prune_idempotency_keys("a.example", 2, 9).await, Ok(()));
    assert_eq!([takes("a", "other", 4).await, takes("b", "other", 4).await], [true, false]);
    assert_eq!(store.prune_idempotency_keys("a.example", 0, 2).await, Ok(()));
    assert_eq!([takes("b", "other", 5).await, takes("c", "other", 5).await], [true, false]);
}
