//! The publisher in a stored item, and which [owner of that name](vesta_engine::tenure) it means.
//!
//! A stored item begins with `<item publisher='ann@example.com'`. If a rename or an import has written that name, the
//! tenure's mark follows as the next attribute.

use bytes::Bytes;
use vesta_engine::Timestamp;
use vesta_engine::tenure::{MARK_NAME, Tenure};
use vesta_xmpp::{BareJid, Element};

/// The mark's attribute, with a time of 20 digits, is shorter than this.
const MARK_BYTES_MAX: usize = 32;

/// One account as a publisher.
pub(super) struct Publisher {
    tenure: Tenure,
    /// The beginning of every stored item with the account's name.
    pub(super) prefix: Vec<u8>,
    /// The beginning of those that have the tenure's mark.
    pub(super) marked_prefix: Vec<u8>,
}

impl Publisher {
    pub(super) fn new(name: &BareJid, tenure: Tenure) -> Self {
        let item = Element::new("", "item").with("publisher", name.as_str());
        Self { tenure, prefix: open_tag(&item), marked_prefix: open_tag(&with_mark(item, tenure)) }
    }

    /// How much of a stored item the other methods need.
    pub(super) fn head_bytes(&self) -> usize {
        self.prefix.len() + MARK_BYTES_MAX
    }

    /// Whether a stored item has the account's name. An earlier owner of the name may have published it.
    pub(super) fn is_named_in(&self, stored: &[u8]) -> bool {
        stored.starts_with(&self.prefix)
    }

    /// Whether the account has published a stored item.
    pub(super) fn has_published(&self, stored: &[u8], published_at: Timestamp) -> bool {
        let Tenure(start) = self.tenure;
        stored.starts_with(&self.marked_prefix) || (self.is_named_in(stored) && published_at >= start)
    }

    /// The beginning of a stored item with the account's name, up to the end of its mark of any tenure.
    pub(super) fn name_and_mark<'a>(&self, stored: &'a [u8]) -> &'a [u8] {
        let rest = stored.get(self.prefix.len()..).unwrap_or_default();
        let mark_start = format!(" {MARK_NAME}='");
        let digits = rest.strip_prefix(mark_start.as_bytes());
        let digit_count = digits.and_then(|digits| memchr::memchr(b'\'', digits));
        let mark_bytes = digit_count.map_or(0, |count| mark_start.len() + count + 1);
        &stored[..stored.len() - rest.len() + mark_bytes]
    }
}

fn with_mark(item: Element, Tenure(start): Tenure) -> Element {
    item.with(MARK_NAME, start.0.to_string())
}

/// An empty element's start tag, up to the end of its last attribute.
fn open_tag(element: &Element) -> Vec<u8> {
    let bytes = element.to_bytes("");
    bytes.strip_suffix(b"/>").unwrap_or(&bytes).to_vec()
}

/// Adds a tenure's mark to a stored pubsub item. `None` if the value is no such item, or if `tenure_of` has no tenure
/// for its publisher.
pub fn mark_item(stored: &[u8], tenure_of: impl Fn(&str) -> Option<Tenure>) -> Option<Bytes> {
    let item = Element::parse(stored).ok()?;
    let tenure = tenure_of(item.attribute("publisher")?)?;
    Some(with_mark(item, tenure).to_bytes(""))
}
