//! Collects the settings of an import. All go into the configuration file. Restrictions are also stored as run-time
//! settings, so that they hold with any other file.

use std::fmt::Display;

use toml::Value;

use super::configuration::Configuration;
use super::limit::{Limit, add_missing, entries_of};
use crate::ItemKind;
use crate::openfire::Context;
use crate::{Importer, Report, Result};

const RESTRICTIONS: ItemKind = ItemKind::AccessRestrictions;

/// The Vesta installation that receives an import.
pub trait Installation {
    /// The value that a configuration key had for a domain before the import. `None` if the key has no value.
    fn setting(&self, domain: &str, key: &str) -> Option<CurrentSetting>;
    /// Whether a filter rule of this name exists.
    fn has_rule(&self, name: &str) -> bool;
}

/// A setting of an [`Installation`].
pub struct CurrentSetting {
    /// The value in effect.
    pub value: Value,
    /// Where the value can be changed.
    pub source: SettingSource,
}

/// Where a setting can be changed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SettingSource {
    /// At run time, for one domain.
    Domain,
    /// At run time, for all domains together.
    Global,
    /// In the configuration file, which sets it.
    File,
    /// Only in the configuration file, which does not set it.
    FileDefault,
}

/// A row of Vesta's run-time settings.
pub(super) struct SettingRow {
    /// A domain, `rules/NAME` for a rule, or empty for a global setting.
    pub(super) scope: String,
    pub(super) key: &'static str,
    pub(super) value: String,
}

/// The settings that an import has derived so far, and its report on them.
pub(in crate::openfire) struct Plan<'a> {
    pub(super) installation: &'a dyn Installation,
    pub(super) domain: String,
    /// The version of Openfire's database schema, if the source has it.
    pub(super) schema_version: Option<i64>,
    /// Whether the domain had no accounts, rooms or nodes before the import.
    pub(super) is_domain_new: bool,
    /// Whether the installation serves another domain, apart from `localhost`.
    pub(super) has_other_domains: bool,
    pub(super) report: Report,
    /// The run-time settings that [`Plan::save`] has yet to write.
    pub(super) unsaved: Vec<SettingRow>,
    file: Configuration,
}

impl<'a> Plan<'a> {
    pub(super) fn new(installation: &'a dyn Installation, context: &Context<'_>, schema_version: Option<i64>) -> Self {
        let domain = context.domain.clone();
        Self {
            installation,
            schema_version,
            is_domain_new: !context.importer.had_accounts_within(&domain),
            has_other_domains: context.importer.options.hosts.keys().any(|it| *it != domain && it != "localhost"),
            domain,
            report: context.importer.report.new_part(),
            unsaved: Vec::new(),
            file: Configuration::default(),
        }
    }

    /// The value that `key` has in the installation before the import.
    pub(super) fn current(&self, key: &str) -> Option<Value> {
        self.installation.setting(&self.domain, key).map(|setting| setting.value)
    }

    /// Sets a key in the configuration file only.
    pub(super) fn set(&mut self, key: &str, value: impl Into<Value>) {
        self.file.set(key, value);
    }

    /// Adds a comment to the configuration file.
    pub(super) fn note(&mut self, text: impl Into<String>) {
        self.file.notes.push(text.into());
    }

    /// Reports a property that carries over with a difference.
    pub(super) fn changed(&mut self, property: impl Display, reason: &str) {
        self.note(format!("{property}: {reason}."));
        self.report.record_changed(ItemKind::Properties, property, reason);
    }

    /// Reports a restriction that Vesta does not enforce.
    pub(super) fn not_in_force(&mut self, subject: impl Display, reason: &str) {
        self.file.notes.insert(0, format!("NOT IN FORCE: {subject}: {reason}."));
        self.report.record_skipped(RESTRICTIONS, subject, format!("NOT IN FORCE: {reason}"));
    }

    /// Reports a restriction that holds only with the import's configuration file.
    pub(super) fn needs_file(&mut self, key: &str, property: &str) {
        let reason = "these hold only with the matching configuration; copy them if you use your own file";
        self.report.record_changed(RESTRICTIONS, format_args!("{key}, for {property}"), reason);
    }

    /// Carries over the restriction of an Openfire property.
    pub(super) fn restrict(&mut self, key: &'static str, limit: Limit, property: &str) {
        self.set(key, limit.value());
        let Some(current) = self.installation.setting(&self.domain, key) else { return self.needs_file(key, property) };
        let subject = format!("{key}, for {property}");
        let Some(value) = limit.tighten(&current.value) else {
            let reason = "Vesta's list has nothing in common with Openfire's, and is kept; combine them by hand";
            return self.not_in_force(subject, reason);
        };
        if matches!(current.source, SettingSource::Domain | SettingSource::Global) {
            // The file takes precedence, so it must not undo a stricter run-time setting.
            self.set(key, value.clone());
        }
        let is_restricted_already = value == current.value;
        if is_restricted_already {
            return;
        }
        match current.source {
            SettingSource::Domain => self.store(self.domain.clone(), key, &value, property),
            SettingSource::Global if self.has_other_domains => {
                self.not_in_force(subject, "the key would restrict your other domains too; copy it from the matching configuration if that is right");
            }
            SettingSource::Global => self.store(String::new(), key, &value, property),
            SettingSource::File => {
                let reason = "your configuration file allows more; copy the key from the matching configuration";
                self.not_in_force(subject, reason);
            }
            SettingSource::FileDefault => self.needs_file(key, property),
        }
    }

    /// Carries over a list of the accounts or groups that have a right. The list also becomes a run-time setting if
    /// `is_safe` is set, which means that it does not widen access to the existing installation.
    pub(super) fn grant(&mut self, key: &'static str, holders: Vec<String>, is_safe: bool, property: &str) {
        if holders.is_empty() {
            return;
        }
        self.set(key, holders.clone());
        let Some(current) = self.installation.setting(&self.domain, key) else { return };
        let mut all = entries_of(&current.value);
        add_missing(&mut all, holders);
        let value = Value::from(all);
        if value == current.value {
            return;
        }
        if is_safe && current.source == SettingSource::Domain {
            self.store(self.domain.clone(), key, &value, property);
        } else {
            let reason =
                "they would widen access to the existing installation, so only the matching configuration has them";
            self.report.record_changed("rights", format_args!("{key}, for {property}"), reason);
        }
    }

    /// Queues a run-time setting for [`Plan::save`], and reports it.
    fn store(&mut self, scope: String, key: &'static str, value: &Value, property: &str) {
        self.report_stored(format_args!("{property}: {key} = {value}"));
        let value = match value {
            Value::String(text) => text.clone(),
            // With line breaks, entries may contain commas.
            Value::Array(_) => entries_of(value).join("\n") + "\n",
            other => other.to_string(),
        };
        self.unsaved.push(SettingRow { scope, key, value });
    }

    /// Reports that the import stores a run-time setting.
    pub(super) fn report_stored(&mut self, subject: impl Display) {
        let mut reason =
            String::from("they keep Openfire's access rules, unless a configuration file sets the same key");
        if !self.is_domain_new {
            reason +=
                "; they apply to the domain's existing users too, so review them in the console's Changed settings";
        }
        self.report.record_changed(ItemKind::RuntimeSettings, subject, reason);
    }

    /// Writes the run-time settings, and moves the report's lines to the importer.
    pub(super) fn save(&mut self, importer: &mut Importer) -> Result<()> {
        for SettingRow { scope, key, value } in self.unsaved.drain(..) {
            if let Some(store) = importer.store.as_ref()
                && !importer.options.dry_run
            {
                importer.runtime.block_on(store.put_setting(&scope, key, Some(&value), importer.options.now.0))?;
            }
        }
        let next_part = importer.report.new_part();
        importer.report.merge(std::mem::replace(&mut self.report, next_part));
        Ok(())
    }

    pub(super) fn finish(mut self, importer: &mut Importer) -> Result<Configuration> {
        self.save(importer)?;
        Ok(self.file)
    }
}
