//! HTTP requests for the account pages, which a connection manager forwards to any router.
//!
//! They are the payloads of relayed messages to [`Relay::PAGES_PEER`](crate::attach::Relay::PAGES_PEER). A router of an
//! earlier release reports that peer as unreachable. The types have no `Debug` output, because they carry passwords and
//! cookies.

use bytes::Bytes;
pub use prost::Message;

/// An HTTP header.
#[derive(Clone, Message)]
#[prost(skip_debug)]
pub struct Header {
    /// The name, in lower case.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The value.
    #[prost(bytes = "vec", tag = "2")]
    pub value: Vec<u8>,
}

/// A browser's request, or the request for the next part of a response.
#[derive(Clone, Message)]
#[prost(skip_debug)]
pub struct PageRequest {
    /// Whether the method is POST rather than GET or HEAD.
    #[prost(bool, tag = "1")]
    pub is_post: bool,
    /// The path after `/account/`.
    #[prost(string, tag = "2")]
    pub path: String,
    /// The query, without the question mark.
    #[prost(string, tag = "3")]
    pub query: String,
    /// The headers that the pages use.
    #[prost(message, repeated, tag = "4")]
    pub headers: Vec<Header>,
    /// The body. `None` if it exceeds the manager's limit.
    #[prost(bytes = "bytes", optional, tag = "5")]
    pub body: Option<Bytes>,
    /// The client's IP address.
    #[prost(string, tag = "6")]
    pub client: String,
    /// Whether the request has arrived at an HTTPS listener.
    #[prost(bool, tag = "7")]
    pub has_tls: bool,
    /// A [`PageResponse::continuation`] of the same router. The other fields are then ignored.
    #[prost(string, optional, tag = "8")]
    pub continuation: Option<String>,
}

/// A response, or a further part of its body.
#[derive(Clone, Message)]
#[prost(skip_debug)]
pub struct PageResponse {
    /// The HTTP status. In a further part, any status but 200 aborts the response.
    #[prost(uint32, tag = "1")]
    pub status: u32,
    /// The headers.
    #[prost(message, repeated, tag = "2")]
    pub headers: Vec<Header>,
    /// This part of the body.
    #[prost(bytes = "bytes", tag = "3")]
    pub body: Bytes,
    /// The key with which the manager asks for the next part, if there is one.
    #[prost(string, optional, tag = "4")]
    pub continuation: Option<String>,
}

/// A header that a connection manager adds to a [`PageRequest`] if it serves an installed chat page. A client cannot
/// set it.
pub const CHAT_PAGE_HEADER: &str = "vesta-chat-page";
