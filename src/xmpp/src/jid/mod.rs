//! The address of an XMPP entity, `localpart@domainpart/resourcepart` (RFC 7622).
//!
//! A [`Jid`] is always prepared, so JIDs can be compared byte by byte. Preparation happens once, on input
//! ([`Jid::parse`]). The three parts share one allocation, and cloning only increments a reference count.

mod emoji;
mod escaping;
mod prepare;
#[cfg(test)]
mod tests;

use std::borrow::Borrow;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::str::FromStr;
use std::sync::Arc;

use memchr::memchr;

pub use escaping::{escape_local, unescape_local};
#[cfg(feature = "sasl")]
pub(crate) use prepare::is_cheap_to_prepare;
pub use prepare::{domain_and_parents, prepare_domain, prepare_local, prepare_resource};

/// The longest part allowed, in bytes after preparation (RFC 7622 §3.2–3.4).
pub const PART_BYTES_MAX: usize = 1023;

/// Why a string is not a valid JID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JidError {
    /// A part is empty.
    #[error("the {0} of the address is empty")]
    Empty(Part),
    /// A part is longer than [`PART_BYTES_MAX`].
    #[error("the {0} of the address is longer than 1023 bytes")]
    TooLong(Part),
    /// A part holds a character that its profile forbids.
    #[error("the {0} of the address holds a character that is not allowed there")]
    Forbidden(Part),
    /// A bare JID was expected, but the text has a resourcepart.
    #[error("the address has a resourcepart where none is allowed")]
    ResourceNotAllowed,
    /// A full JID was expected, but the text has no resourcepart.
    #[error("the address has no resourcepart")]
    ResourceMissing,
}

/// Names a part of a JID in error messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The localpart, before the `@`. It is prepared with UsernameCaseMapped (RFC 7622 §3.3).
    Local,
    /// The domainpart, which is the only required part (RFC 7622 §3.2).
    Domain,
    /// The resourcepart, after the first `/`. It is prepared with OpaqueString (RFC 7622 §3.4).
    Resource,
}

impl fmt::Display for Part {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Part::Local => "localpart",
            Part::Domain => "domainpart",
            Part::Resource => "resourcepart",
        })
    }
}

/// A prepared JID, bare or full, with or without localpart.
#[derive(Clone)]
pub struct Jid {
    text: Arc<str>,
    /// The offset of the domainpart: 0, or just after the `@`.
    domain_start: u16,
    /// Where the bare JID ends: at the `/`, or at the end.
    bare_len: u16,
}

impl Jid {
    /// Prepares and validates `text`.
    ///
    /// # Errors
    /// Reports the first invalid part, in the order domainpart, localpart, resourcepart. The peer is at fault and
    /// should get `jid-malformed` (RFC 6120 §8.3.3.8).
    pub fn parse(text: &str) -> Result<Self, JidError> {
        let (local, domain, resource) = split(text);
        Self::from_parts(local, domain, resource)
    }

    /// Prepares and joins the parts.
    ///
    /// # Errors
    /// As [`Jid::parse`].
    pub fn from_parts(local: Option<&str>, domain: &str, resource: Option<&str>) -> Result<Self, JidError> {
        let domain = prepare_domain(domain)?;
        let local = local.map(prepare_local).transpose()?;
        let resource = resource.map(prepare_resource).transpose()?;
        Ok(Self::join(local.as_deref(), &domain, resource.as_deref()))
    }

    /// Accepts a JID that a trusted source has already prepared, such as another node of the cluster or our own
    /// database. Only checks that no part is empty or too long. Use [`Jid::parse`] for text from any other source.
    ///
    /// # Errors
    /// Reports the first part that is empty or too long, which means that the source is faulty.
    pub fn from_prepared(text: &str) -> Result<Self, JidError> {
        let (local, domain, resource) = split(text);
        for (part, text) in [(Part::Domain, Some(domain)), (Part::Local, local), (Part::Resource, resource)] {
            match text.map(str::len) {
                Some(0) => return Err(JidError::Empty(part)),
                Some(length) if length > PART_BYTES_MAX => return Err(JidError::TooLong(part)),
                _ => {}
            }
        }
        let domain_start = local.map_or(0, |local| local.len() + 1);
        Ok(Self {
            text: text.into(),
            domain_start: domain_start as u16,
            bare_len: (domain_start + domain.len()) as u16,
        })
    }

    fn join(local: Option<&str>, domain: &str, resource: Option<&str>) -> Self {
        let mut text = String::with_capacity(
            local.map_or(0, |part| part.len() + 1) + domain.len() + resource.map_or(0, |part| part.len() + 1),
        );
        if let Some(local) = local {
            text.push_str(local);
            text.push('@');
        }
        let domain_start = text.len() as u16;
        text.push_str(domain);
        let bare_len = text.len() as u16;
        if let Some(resource) = resource {
            text.push('/');
            text.push_str(resource);
        }
        Self { text: text.into(), domain_start, bare_len }
    }

    /// The whole JID as text.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The whole JID as an owned string that shares the allocation.
    pub fn to_text(&self) -> Arc<str> {
        self.text.clone()
    }

    /// The localpart, if there is one.
    pub fn local(&self) -> Option<&str> {
        (self.domain_start > 0).then(|| &self.text[..usize::from(self.domain_start) - 1])
    }

    /// The domainpart.
    #[inline]
    pub fn domain(&self) -> &str {
        &self.text[usize::from(self.domain_start)..usize::from(self.bare_len)]
    }

    /// The resourcepart, if there is one.
    pub fn resource(&self) -> Option<&str> {
        self.text.get(usize::from(self.bare_len) + 1..)
    }

    /// The bare JID as a string slice, usable as a map key without allocating.
    #[inline]
    pub fn bare_str(&self) -> &str {
        &self.text[..usize::from(self.bare_len)]
    }

    /// Whether there is a resourcepart.
    pub fn is_full(&self) -> bool {
        usize::from(self.bare_len) < self.text.len()
    }

    /// Whether this is a bare JID without a localpart: a server or service.
    pub fn is_domain(&self) -> bool {
        self.domain_start == 0 && !self.is_full()
    }

    /// The bare JID. Shares the allocation where there is no resourcepart.
    pub fn to_bare(&self) -> BareJid {
        if !self.is_full() {
            return BareJid(self.clone());
        }
        BareJid(Self { text: self.bare_str().into(), domain_start: self.domain_start, bare_len: self.bare_len })
    }

    /// Converts to a full JID, or returns `None` if there is no resourcepart.
    pub fn to_full(&self) -> Option<FullJid> {
        self.is_full().then(|| FullJid(self.clone()))
    }

    /// Converts to a bare JID, or returns `None` if there is a resourcepart.
    pub fn as_bare(&self) -> Option<BareJid> {
        (!self.is_full()).then(|| BareJid(self.clone()))
    }
}

/// Splits a JID into its unprepared parts. RFC 7622 §3.1: the resourcepart is split off first, then the localpart at
/// the first `@`.
///
/// Uses `memchr` because every incoming address passes through here, and [`str::split_once`] takes several times as
/// many instructions.
fn split(text: &str) -> (Option<&str>, &str, Option<&str>) {
    let (bare, resource) = match memchr(b'/', text.as_bytes()) {
        Some(at) => (&text[..at], Some(&text[at + 1..])),
        None => (text, None),
    };
    match memchr(b'@', bare.as_bytes()) {
        Some(at) => (Some(&bare[..at]), &bare[at + 1..], resource),
        None => (None, bare, resource),
    }
}

/// A JID without resourcepart: an account, a service, a room.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct BareJid(Jid);

impl BareJid {
    /// Prepares and checks `text`.
    ///
    /// # Errors
    /// As [`Jid::parse`], and [`JidError::ResourceNotAllowed`].
    pub fn parse(text: &str) -> Result<Self, JidError> {
        Jid::parse(text)?.as_bare().ok_or(JidError::ResourceNotAllowed)
    }

    /// As [`Jid::from_prepared`], for a bare JID.
    ///
    /// # Errors
    /// As [`Jid::from_prepared`], and [`JidError::ResourceNotAllowed`].
    pub fn from_prepared(text: &str) -> Result<Self, JidError> {
        Jid::from_prepared(text)?.as_bare().ok_or(JidError::ResourceNotAllowed)
    }

    /// Adds a resourcepart.
    ///
    /// # Errors
    /// The resourcepart is empty, too long, or contains a forbidden character.
    pub fn with_resource(&self, resource: &str) -> Result<FullJid, JidError> {
        let resource = prepare_resource(resource)?;
        Ok(FullJid(Jid::join(self.local(), self.domain(), Some(&resource))))
    }

    /// The JID of the domain alone.
    pub fn to_domain(&self) -> BareJid {
        BareJid(Jid::join(None, self.domain(), None))
    }
}

/// A JID with resourcepart: one connected resource, one occupant.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct FullJid(Jid);

impl FullJid {
    /// Prepares and checks `text`.
    ///
    /// # Errors
    /// As [`Jid::parse`], and [`JidError::ResourceMissing`].
    pub fn parse(text: &str) -> Result<Self, JidError> {
        Jid::parse(text)?.to_full().ok_or(JidError::ResourceMissing)
    }

    /// As [`Jid::from_prepared`], for a full JID.
    ///
    /// # Errors
    /// As [`Jid::from_prepared`], and [`JidError::ResourceMissing`].
    pub fn from_prepared(text: &str) -> Result<Self, JidError> {
        Jid::from_prepared(text)?.to_full().ok_or(JidError::ResourceMissing)
    }

    /// The resourcepart.
    pub fn resource(&self) -> &str {
        self.0.resource().unwrap_or_default()
    }
}

impl PartialEq for Jid {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for Jid {}

impl Hash for Jid {
    fn hash<H: Hasher>(&self, state: &mut H) {
        // Hashes like `str`, so that maps can be queried with a string (`Borrow<str>`).
        self.as_str().hash(state);
    }
}

impl PartialOrd for Jid {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Jid {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.as_str().cmp(other.as_str())
    }
}

macro_rules! impl_string_traits {
    ($name:ident) => {
        impl fmt::Display for $name {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str(self.as_str())
            }
        }
        impl fmt::Debug for $name {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(self.as_str(), formatter)
            }
        }
        impl FromStr for $name {
            type Err = JidError;
            fn from_str(text: &str) -> Result<Self, JidError> {
                Self::parse(text)
            }
        }
        impl Borrow<str> for $name {
            fn borrow(&self) -> &str {
                self.as_str()
            }
        }
    };
}

impl_string_traits!(Jid);
impl_string_traits!(BareJid);
impl_string_traits!(FullJid);

impl std::ops::Deref for BareJid {
    type Target = Jid;
    fn deref(&self) -> &Jid {
        &self.0
    }
}

impl std::ops::Deref for FullJid {
    type Target = Jid;
    fn deref(&self) -> &Jid {
        &self.0
    }
}

impl From<BareJid> for Jid {
    fn from(bare: BareJid) -> Jid {
        bare.0
    }
}

impl From<FullJid> for Jid {
    fn from(full: FullJid) -> Jid {
        full.0
    }
}
