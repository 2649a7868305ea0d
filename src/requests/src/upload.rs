//! The requests of connection managers and accounts to the upload service, and their XML encoding.

use vesta_xmpp::BareJid;

use crate::Each;

/// The namespace of these requests, and of stored file records.
pub const NAMESPACE: &str = "urn:vesta:upload";
/// The name of the JSON request that asks any host's service for all hosts that have [`Due`] owners. Routers before
/// protocol version 11 refuse it with `bad-request`.
pub const DUE_HOSTS_NAME: &str = "urn:vesta:upload:due-hosts";

crate::shard_requests! {
    pub enum Request in NAMESPACE;
    /// Asks the service whether a URL is authentic. Only uploads have a signature.
    set Resolve = "resolve" { token: String = "token", signature: Option<String> = "signature" } -> Resolved;
    /// Asks the service for a page of the owners whose folders may have objects to delete. Routers before protocol
    /// version 10 refuse this request and [`Swept`] with `bad-request`.
    set Due = "due" { after: Option<String> = "after" } -> DueOwners;
    /// Tells an owner that its folder has no objects but those of a [`FileList`] with `kept` ids.
    set Swept = "swept" { kept: u64 = "kept" } -> ();
    /// Asks an owner for the files whose bytes must be kept.
    set List = "list" {} -> FileList;
    /// Deletes a removed account's records. Connection managers cannot send it.
    set Purge = "purge" { account: Option<BareJid> = "account" } -> ();
    /// Asks an account's entity for a slot. Only a command sends this and [`Delete`].
    set Grant = "grant" { account: BareJid = "account", name: String = "name", size: u64 = "size", media_type: Option<String> = "type" } -> Slot;
    /// Ends a file. The next sweep deletes its bytes and its record.
    set Delete = "delete" { id: String = "id" } -> ();
}

crate::shard_requests! {
    pub enum FileRequest in NAMESPACE;
    /// Succeeds if the slot is unused and the upload matches it.
    set Claim = "claim" {
        id: String = "id", attempt: String = "attempt",
        name: String = "name", size: u64 = "size", media_type: Option<String> = "type",
    } -> ();
    /// The upload is complete.
    set Stored = "stored" { id: String = "id", attempt: String = "attempt" } -> ();
    /// The upload has failed.
    set Release = "release" { id: String = "id", attempt: String = "attempt" } -> ();
    /// Asks for the record of a file that a client wants to download.
    set Get = "get" { id: String = "id", name: String = "name" } -> Download;
}

crate::encoded! {
    pub in NAMESPACE;
    /// The file that a URL refers to, and its owner.
    Resolved = "file" { id: String = "id", owner: String = "owner" }
    /// A granted upload slot, with the URLs for the upload and the download.
    Slot = "slot" { id: String = "id", put: String = "put", get: String = "get" }
    /// The part of a file's record that a download needs.
    Download = "file" { size: u64 = "size", media_type: Option<String> = "type" }
    /// `next` is the `after` of the next page.
    DueOwners = "due" { owners: Vec<String> = Each("owner", "id"), next: Option<String> = "next" }
    /// The ids of the files whose bytes must be kept.
    FileList = "list" { ids: Vec<String> = Each("file", "id") }
}
