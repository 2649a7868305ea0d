//! The namespace of an element or attribute.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

/// A namespace URI. Clones share the string, and equality compares its content.
#[derive(Clone, Default)]
pub(super) struct Namespace {
    /// `None` for no namespace, which most attributes have.
    text: Option<Arc<str>>,
    /// Whether the parser resolved the namespace from a prefix or an ancestor, so that the input had no declaration on
    /// this name.
    is_inherited: bool,
}

impl Namespace {
    /// A clone that is marked as inherited, for a name in the scope of the declaration.
    pub(super) fn inherited(&self) -> Self {
        Self { text: self.text.clone(), is_inherited: true }
    }

    pub(super) fn is_inherited(&self) -> bool {
        self.is_inherited
    }

    /// The address of the shared string, which identifies a namespace and all its clones.
    pub(super) fn allocation_id(&self) -> usize {
        self.as_ptr() as usize
    }

    /// Whether the URI equals `other`. Compares pointers first, so a shared string is not read.
    pub(super) fn equals(&self, other: &str) -> bool {
        let own: &str = self;
        std::ptr::eq(own, other) || own == other
    }
}

impl From<&str> for Namespace {
    fn from(text: &str) -> Self {
        let shared_text = if text.is_empty() { None } else { Some(Arc::from(text)) };
        Self { text: shared_text, is_inherited: false }
    }
}

impl Deref for Namespace {
    type Target = str;

    fn deref(&self) -> &str {
        self.text.as_deref().unwrap_or_default()
    }
}

impl PartialEq for Namespace {
    fn eq(&self, other: &Self) -> bool {
        self.equals(other)
    }
}

impl Eq for Namespace {}

impl fmt::Debug for Namespace {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        (**self).fmt(formatter)
    }
}
