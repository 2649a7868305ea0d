//! The kinds of listener.

use super::peers::ListenerKind;

/// The kinds of web listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scheme {
    Http,
    Https,
    /// Plain HTTP from the Internet, which only answers ACME challenges.
    AcmeOnly,
}

/// The protocol that a listener's clients begin with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    Starttls,
    DirectTls,
    Web(Scheme),
    Peer(ListenerKind),
    Bytestreams,
}

impl Protocol {
    /// The name under which administrators see the listener.
    pub(crate) fn purpose(self) -> &'static str {
        match self {
            Self::Starttls => "clients-starttls",
            Self::DirectTls => "clients-direct-tls",
            Self::Web(Scheme::Http) => "web-http",
            Self::Web(Scheme::Https) => "web-https",
            Self::Web(Scheme::AcmeOnly) => "web-acme",
            Self::Peer(ListenerKind::Starttls) => "servers-starttls",
            Self::Peer(ListenerKind::DirectTls) => "servers-direct-tls",
            Self::Peer(ListenerKind::Component) => "components",
            Self::Peer(ListenerKind::ComponentTls) => "components-tls",
            Self::Bytestreams => "file-proxy",
        }
    }
}
