//! The macro that turns the list of options into types.

/// Defines `RoomConfig` with its defaults, `form_fields()`, and the commands' `Configuration`.
macro_rules! room_options {
    ($(
        $field:ident: $type:ty {
            default: $default:expr,
            form_field: $form_field:literal,
            label: $label:literal,
            control: $control:ident,
            position: $position:literal,
            $(
                $(#[$admin_attribute:meta])*
                admin_field: $admin_field:ident: $admin_type:ty,
            )?
        }
    )*) => {
        /// The configuration of a room.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub(crate) struct RoomConfig {
            $(pub(crate) $field: $type,)*
        }

        impl Default for RoomConfig {
            fn default() -> Self {
                Self { $($field: $default,)* }
            }
        }

        /// The fields of the owner's form, in the order of their declaration.
        pub(super) fn form_fields() -> Vec<FormField> {
            vec![$(
                FormField {
                    name: $form_field,
                    label: $label,
                    accessor: FieldAccessor::$control(|config| &mut config.$field),
                    position: $position,
                    admin_name: concat!($(stringify!($admin_field))?),
                },
            )*]
        }

        $crate::forms::typed_form!(Configuration {
            $($(
                $(#[$admin_attribute])*
                $admin_field: $admin_type = $form_field,
            )?)*
        });
    };
}
pub(super) use room_options;
