//! The namespace of an element or attribute.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

/// Clones share the text. Namespaces are equal if their texts are.
#[derive(Clone, Default)]
pub(super) struct Namespace {
    /// `None` for no namespace, which most attributes have.
    text: Option<Arc<str>>,
    /// Whether the parser found it in a prefix or on an ancestor, so that the input did not pay for a declaration here.
    is_inherited: bool,
}

impl Namespace {
    /// The same namespace, for a name in the scope of its declaration.
    pub(super) fn inherited(&self) -> Self {
        Self { text: self.text.clone(), is_inherited: true }
    }

    pub(super) fn is_inherited(&self) -> bool {
        self.is_inherited
    }

    /// The same number for all clones.
    pub(super) fn identity(&self) -> usize {
        self.as_ptr() as usize
    }

    /// Compares without reading the text if it is shared.
    pub(super) fn is(&self, other: &str) -> bool {
        std::ptr::eq(&**self, other) || **self == *other
    }
}

impl From<&str> for Namespace {
    fn from(text: &str) -> Self {
        Self { text: (!text.is_empty()).then(|| text.into()), is_inherited: false }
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
        self.is(other)
    }
}

impl Eq for Namespace {}

impl fmt::Debug for Namespace {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        (**self).fmt(formatter)
    }
}
