//! Declares each metric once, with its field, name and help text.

/// Defines a struct of metrics. `register_fields` registers each field that has a name, with its one-line doc comment
/// as the help text.
macro_rules! metric_set {
    ($(#[$attribute:meta])* $visibility:vis struct $set:ident {
        $(#[doc = $help:literal] $field_visibility:vis $field:ident: $type:ty $(= $name:literal)?,)+
    }) => {
        $(#[$attribute])*
        #[derive(Debug, Default)]
        $visibility struct $set {
            $(#[doc = $help] $field_visibility $field: $type,)+
        }

        impl $set {
            pub(super) fn register_fields(&self, registry: &mut prometheus_client::registry::Registry) {
                // The registry adds the full stop.
                $($(registry.register($name, $help.trim().trim_end_matches('.'), self.$field.clone());)?)+
            }
        }
    };
}
pub(super) use metric_set;
