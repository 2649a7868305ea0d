//! The declarations of a module that do not depend on the configuration, and the macro that lists the modules.

use std::ops::RangeInclusive;

use vesta_management::Declarations;

/// Where the console shows some of a module's keys.
#[derive(Clone, Copy)]
pub struct SettingsPlace {
    /// The start of the keys, after `modules.NAME.`. A key belongs to its longest prefix.
    pub prefix: &'static str,
    /// The tab of the settings page.
    pub topic: &'static str,
    /// The panel on that tab.
    pub section: &'static str,
    /// The position in the section. The server's own keys have the ranks 10, 20 and so on.
    pub rank: usize,
}

/// A page of the console about one domain. Its template is `web/templates/pages/NAME.html` in the module's folder.
pub struct ConsolePage {
    /// The page's path, without the slash.
    pub name: &'static str,
    /// The section of the menu.
    pub section: &'static str,
    /// The position in the section. The server's own pages have the ranks 10, 20 and so on.
    pub rank: usize,
    /// The command that a viewer must be allowed to run.
    pub command: &'static str,
    /// The pages that show one object of the list.
    pub detail_pages: &'static [&'static str],
}

/// A module's settings, metrics and administration. Keys are named without `modules.NAME.`.
pub struct Manifest {
    /// The places at which the console shows the module's keys.
    pub settings: &'static [SettingsPlace],
    /// The keys that grant or send something to the accounts that they list. They follow a rename or a removal.
    pub granting_keys: &'static [&'static str],
    /// The values that work for keys whose type allows more. The console refuses others.
    pub ranges: &'static [(&'static str, RangeInclusive<i128>)],
    /// The module's pages in the console's menu.
    pub pages: &'static [ConsolePage],
    /// The events that the module counts in `vesta_module_events`. Their counters start at zero.
    pub events: &'static [&'static str],
    /// Declares the module's commands with their rights and help group, its jobs and its account data.
    pub(crate) declare: fn(&mut Declarations),
}

impl Manifest {
    pub(crate) const fn new(settings: &'static [SettingsPlace]) -> Self {
        Self { settings, granting_keys: &[], ranges: &[], pages: &[], events: &[], declare: |_| {} }
    }

    pub(crate) const fn with_granting_keys(self, granting_keys: &'static [&'static str]) -> Self {
        Self { granting_keys, ..self }
    }

    pub(crate) const fn with_ranges(self, ranges: &'static [(&'static str, RangeInclusive<i128>)]) -> Self {
        Self { ranges, ..self }
    }

    pub(crate) const fn with_pages(self, pages: &'static [ConsolePage]) -> Self {
        Self { pages, ..self }
    }

    pub(crate) const fn with_events(self, events: &'static [&'static str]) -> Self {
        Self { events, ..self }
    }

    pub(crate) const fn with_declarations(self, declare: fn(&mut Declarations)) -> Self {
        Self { declare, ..self }
    }
}

/// Defines `Config`, `MANIFESTS` and `all_with_enabled_flag` from one list of the modules.
///
/// The input starts with `|config, started_at| { … }`, whose statements build the parts that the entries share. Each
/// entry has the form `key: Config, MANIFEST, is_enabled => instance;`.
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
