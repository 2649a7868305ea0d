//! The declarations of a module that do not depend on the configuration, and the macro that lists the modules.

use vesta_management::Declarations;

/// A prefix of a module's keys, with their topic, section and rank in the console. A key belongs to its longest prefix.
/// A section is sorted by rank, and the server's own keys have the ranks 10, 20 and so on.
type SettingsPlace = (&'static str, &'static str, &'static str, usize);

/// A module's settings topics, metrics and administration.
pub struct Manifest {
    /// The places at which the console shows the module's keys.
    pub settings: &'static [SettingsPlace],
    /// The events that the module counts in `vesta_module_events`. Their counters start at zero.
    pub events: &'static [&'static str],
    /// Declares the module's commands with their rights and help group, its jobs and its personal data.
    pub(crate) declare: fn(&mut Declarations),
}

impl Manifest {
    pub(crate) const fn new(settings: &'static [SettingsPlace]) -> Self {
        Self { settings, events: &[], declare: |_| {} }
    }

    pub(crate) const fn with_events(self, events: &'static [&'static str]) -> Self {
        Self { events, ..self }
    }

    pub(crate) const fn with_declarations(self, declare: fn(&mut Declarations)) -> Self {
        Self { declare, ..self }
    }
}

/// Takes entries of the form `key: Config, MANIFEST, is_enabled => instance;`.
macro_rules! modules {
    (
        |$config:ident, $started_at:ident| { $($shared:tt)* }
        $($(#[$doc:meta])* $key:ident: $table:ty, $manifest:expr, $is_enabled:expr => $instance:expr;)*
    ) => {
        /// The configuration of all modules of a virtual host, the table `[modules]`: a table for each,
        /// `[modules.offline]` for instance. Every module can be switched off with `enabled = false`.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[serde(default, deny_unknown_fields)]
        pub struct Config {
            $($(#[$doc])* pub $key: $table,)*
        }

        /// Each module's key and manifest.
        pub static MANIFESTS: &[(&str, Manifest)] = &[$((stringify!($key), $manifest)),*];

        /// Every module, paired with whether it is enabled.
        fn all_with_enabled_flag($config: &Config, $started_at: Timestamp) -> Vec<(bool, Arc<dyn Module>)> {
            $($shared)*
            vec![$(($is_enabled, $instance)),*]
        }
    };
}
pub(crate) use modules;
