//! Typed requests to the shard of an account, a host or a service entity, encoded in XML that routers of earlier
//! releases understand too.
//!
//! A module declares its requests once, with [`shard_requests!`], and their responses with
//! [`encoded!`]. Each field names its [`Place`] in the XML. The requests of connection managers are declared here,
//! because that tier does not depend on the modules.

pub mod http;
pub mod proxy;
pub mod shared_state;
pub mod upload;

pub use vesta_xmpp::Element;
use vesta_xmpp::sasl::{decode_base64, encode_base64};
use vesta_xmpp::{BareJid, Jid, Secret};

/// A request, as its caller sees it.
pub trait ShardRequest: Send + Sync {
    /// The type of the response.
    type Response: Encoded;

    /// Whether the IQ is a `set`, and its payload.
    fn to_iq(&self) -> (bool, Element);
}

/// A type that is one XML element.
pub trait Encoded: Sized {
    /// Writes the element.
    fn encode(&self) -> Element;

    /// Reads the element. `None` if it is malformed or of another type.
    fn decode(element: &Element) -> Option<Self>;
}

/// The empty response.
impl Encoded for () {
    fn encode(&self) -> Element {
        Element::new("", "empty")
    }

    fn decode(_: &Element) -> Option<Self> {
        Some(())
    }
}

/// A document that belongs to a user, such as a vCard.
impl Encoded for Element {
    fn encode(&self) -> Element {
        self.clone()
    }

    fn decode(element: &Element) -> Option<Self> {
        Some(element.clone())
    }
}

/// A response that may be empty.
impl<T: Encoded> Encoded for Option<T> {
    fn encode(&self) -> Element {
        self.as_ref().map_or_else(|| ().encode(), T::encode)
    }

    fn decode(element: &Element) -> Option<Self> {
        if element.is("", "empty") { Some(None) } else { T::decode(element).map(Some) }
    }
}

/// A value that is an attribute or a text.
pub trait Scalar: Sized {
    /// The text. `None` omits the attribute.
    fn to_text(&self) -> Option<String>;

    /// Reads a text that may be missing.
    fn from_text(text: Option<&str>) -> Option<Self>;
}

/// Implements [`Scalar`] from a function that writes a value and one that reads it.
#[macro_export]
macro_rules! scalar {
    ($($type:ty),+: $write:expr, $read:expr) => {$(
        impl $crate::Scalar for $type {
            fn to_text(&self) -> Option<String> {
                Some(self).map($write)
            }

            fn from_text(text: Option<&str>) -> Option<Self> {
                text.and_then($read)
            }
        }
    )+};
}

scalar!(String, bool, u16, u32, u64, usize: ToString::to_string, |text| text.parse().ok());
scalar!(Jid, BareJid: ToString::to_string, |text| Self::parse(text).ok());
scalar!(Secret: |it| encode_base64(it.expose()), |text| decode_base64(text).ok().map(Self::new));
scalar!(Vec<u8>: |it| encode_base64(it), |text| decode_base64(text).ok());

impl<T: Scalar> Scalar for Option<T> {
    fn to_text(&self) -> Option<String> {
        self.as_ref()?.to_text()
    }

    fn from_text(text: Option<&str>) -> Option<Self> {
        // A missing text is a valid `None`, but a malformed text fails.
        if text.is_none() {
            return Some(None);
        }
        T::from_text(text).map(Some)
    }
}

/// The part of an element that holds a field. A string is the name of an attribute.
pub trait Place<T> {
    /// Adds the value to the element.
    fn write(self, value: &T, element: Element) -> Element;

    /// Reads the value.
    fn read(self, element: &Element) -> Option<T>;
}

/// The attribute of this name.
impl<T: Scalar> Place<T> for &'static str {
    fn write(self, value: &T, element: Element) -> Element {
        element.with_optional(self, value.to_text())
    }

    fn read(self, element: &Element) -> Option<T> {
        T::from_text(element.attribute(self))
    }
}

/// The element's text.
#[derive(Clone, Copy)]
pub struct Text;

impl<T: Scalar> Place<T> for Text {
    fn write(self, value: &T, element: Element) -> Element {
        element.with_text(value.to_text().unwrap_or_default())
    }

    fn read(self, element: &Element) -> Option<T> {
        T::from_text(Some(&element.text()))
    }
}

/// The first child of the field's type.
pub struct Child;

impl<T: Encoded> Place<T> for Child {
    fn write(self, value: &T, element: Element) -> Element {
        element.with_child(value.encode())
    }

    fn read(self, element: &Element) -> Option<T> {
        element.children().find_map(T::decode)
    }
}

/// All children of the type of the field's items.
pub struct Children;

impl<T: Encoded> Place<Vec<T>> for Children {
    fn write(self, items: &Vec<T>, element: Element) -> Element {
        element.with_children(items.iter().map(T::encode))
    }

    fn read(self, element: &Element) -> Option<Vec<T>> {
        Some(element.children().filter_map(T::decode).collect())
    }
}

/// The whole element, for a type that has its own encoding. It must be the first field.
pub struct Whole;

impl<T: Encoded> Place<T> for Whole {
    fn write(self, value: &T, _: Element) -> Element {
        value.encode()
    }

    fn read(self, element: &Element) -> Option<T> {
        T::decode(element)
    }
}

/// A list with one child element for each item. The fields are the children's name, and the item's place in its child.
pub struct Each<P>(pub &'static str, pub P);

impl<T, P: Place<T> + Copy> Place<Vec<T>> for Each<P> {
    fn write(self, items: &Vec<T>, element: Element) -> Element {
        let Self(name, place) = self;
        let child = Element::new(element.namespace(), name);
        element.with_children(items.iter().map(|item| place.write(item, child.clone())))
    }

    fn read(self, element: &Element) -> Option<Vec<T>> {
        let Self(name, place) = self;
        let children = element.children().filter(|child| child.name() == name);
        Some(children.filter_map(|child| place.read(child)).collect())
    }
}

/// Declares structs that are [`Encoded`], each as `Name = "element" { field: Type = place }`.
#[macro_export]
macro_rules! encoded {
    ($visibility:vis in $namespace:expr; $(
        $(#[$doc:meta])* $name:ident = $element:literal { $($field:ident: $type:ty = $place:expr),* $(,)? }
    )*) => {$(
        $(#[$doc])*
        #[allow(missing_docs)]
        $visibility struct $name { $($visibility $field: $type),* }

        impl $crate::Encoded for $name {
            fn encode(&self) -> $crate::Element {
                let element = $crate::Element::new($namespace, $element);
                $(let element = $crate::Place::write($place, &self.$field, element);)*
                element
            }

            fn decode(element: &$crate::Element) -> Option<Self> {
                if !element.is($namespace, $element) {
                    return None;
                }
                Some(Self { $($field: $crate::Place::read($place, element)?),* })
            }
        }
    )*};
}

/// Declares a struct for each [`ShardRequest`], as `set Name = "element" { field: Type = place } -> Response;`, and an
/// enum of them all for the handler.
#[macro_export]
macro_rules! shard_requests {
    ($visibility:vis enum $all:ident in $namespace:expr; $(
        $(#[$doc:meta])* $kind:ident $name:ident = $element:literal { $($field:ident: $type:ty = $place:expr),* $(,)? } -> $response:ty;
    )*) => {
        $crate::encoded!($visibility in $namespace; $($(#[$doc])* $name = $element { $($field: $type = $place),* })*);

        $(impl $crate::ShardRequest for $name {
            type Response = $response;

            fn to_iq(&self) -> (bool, $crate::Element) {
                (stringify!($kind) == "set", $crate::Encoded::encode(self))
            }
        })*

        #[allow(clippy::large_enum_variant, reason = "a request is decoded and handled at once")]
        #[allow(missing_docs)]
        $visibility enum $all { $($name { $($field: $type),* }),* }

        impl $all {
            /// Reads the first request that fits. The IQ's type only decides between requests of the same element.
            $visibility fn decode(is_set: bool, payload: &$crate::Element) -> Option<Self> {
                // Try the requests of the IQ's own type first, and then those of the other type.
                for tries_set in [is_set, !is_set] {
                    $(if tries_set == (stringify!($kind) == "set")
                        && let Some($name { $($field),* }) = $crate::Encoded::decode(payload)
                    {
                        return Some(Self::$name { $($field),* });
                    })*
                }
                None
            }
        }
    };
}
