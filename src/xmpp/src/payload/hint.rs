//! XEP-0334: Message Processing Hints (version 0.4.0).

use crate::{Element, ns};

/// A sender's hint on how to process its message (§4).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hint {
    /// §4.1: do not archive the message. It may still be stored as an offline message.
    NoPermanentStore,
    /// §4.2: do not store the message at all.
    NoStore,
    /// §4.3: deliver the message only to the addressed resource.
    NoCopy,
    /// §4.4: store the message, even if it would not be stored by default.
    Store,
}

impl Hint {
    /// Every hint.
    pub const ALL: [Hint; 4] = [Hint::NoPermanentStore, Hint::NoStore, Hint::NoCopy, Hint::Store];

    /// The element's name.
    pub fn name(self) -> &'static str {
        match self {
            Hint::NoPermanentStore => "no-permanent-store",
            Hint::NoStore => "no-store",
            Hint::NoCopy => "no-copy",
            Hint::Store => "store",
        }
    }

    /// Reads a hint. Returns `None` for any other element.
    pub fn from_element(element: &Element) -> Option<Self> {
        Self::ALL.into_iter().find(|hint| element.is(ns::HINTS, hint.name()))
    }

    /// Writes the element.
    pub fn to_element(self) -> Element {
        Element::new(ns::HINTS, self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_hint_round_trips_through_xml() {
        for hint in Hint::ALL {
            assert_eq!(Hint::from_element(&hint.to_element()), Some(hint));
        }
        assert_eq!(Hint::from_element(&Element::new(ns::HINTS, "no-hint")), None);
    }
}
