//! The requests of connection managers and accounts to the upload service, and their XML encoding.

use vesta_engine::shard_request::Each;
use vesta_xmpp::BareJid;

use super::INTERNAL_NAMESPACE;
use super::records::FileRecord;

vesta_engine::shard_requests! {
    pub(super) enum Request in INTERNAL_NAMESPACE;
    /// Asks the service whether a URL is authentic. Only uploads have a signature.
    set Resolve = "resolve" { token: String = "token", signature: Option<String> = "signature" } -> Resolved;
    /// Asks an owner for the files whose bytes must be kept.
    set List = "list" {} -> FileList;
    /// Deletes a removed account's records. Connection managers cannot send it.
    set Purge = "purge" { account: Option<BareJid> = "account" } -> ();
}

vesta_engine::shard_requests! {
    pub(super) enum FileRequest in INTERNAL_NAMESPACE;
    /// Succeeds if the slot is unused and the upload matches it.
    set Claim = "claim" {
        id: String = "id", attempt: String = "attempt",
        name: String = "name", size: u64 = "size", media_type: Option<String> = "type",
    } -> ();
    /// The upload is complete.
    set Stored = "stored" { id: String = "id", attempt: String = "attempt" } -> ();
    /// The upload has failed.
    set Release = "release" { id: String = "id", attempt: String = "attempt" } -> ();
    set Get = "get" { id: String = "id", name: String = "name" } -> FileRecord;
}

vesta_engine::encoded! {
    pub(super) in INTERNAL_NAMESPACE;
    Resolved = "file" { id: String = "id", owner: String = "owner" }
    FileList = "list" { ids: Vec<String> = Each("file", "id") }
}
