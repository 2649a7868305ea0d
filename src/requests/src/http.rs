//! An HTTP request to a module's route, as a connection manager forwards it.

use crate::Text;

/// The namespace of the request and its response.
pub const NAMESPACE: &str = "urn:vesta:http";

crate::shard_requests! {
    pub enum Request in NAMESPACE;
    set Forward = "request" {
        method: String = "method", path: String = "path", query: String = "query", body: Vec<u8> = Text,
    } -> Reply;
}

crate::encoded!(pub in NAMESPACE; Reply = "response" { status: u16 = "status", media_type: String = "type", body: Vec<u8> = Text });
