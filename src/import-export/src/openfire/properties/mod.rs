//! Openfire's properties from the table `ofProperty` and its XML files, decrypted. Reading a property marks it as
//! known.

mod unreadable;
mod xml_file;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use self::xml_file::StoredProperty;
pub(super) use self::xml_file::XmlFile;
use super::Import;
use super::secrets::{SecurityConfig, may_be_ciphertext};
use crate::ItemKind;
use crate::{Error, Report, Result};

/// Openfire reads these from `openfire.xml`. For all others, the database takes precedence.
const XML_PROPERTIES: &str = "network.interface adminConsole.interface adminConsole.port adminConsole.securePort fqdn";
/// The plaintext of these may be as random as a ciphertext.
const SECRETS: &str = "*assword *ecret passwordKey";
const UNDECRYPTABLE: &str = "cannot be decrypted; name conf/security.xml with --security-xml";

#[derive(Default)]
pub(super) struct Properties {
    by_name: BTreeMap<String, Property>,
    /// Whether `openfire.xml` was found.
    pub(super) has_openfire_xml: bool,
    /// The secrets that look encrypted, and count as plaintext only because `security.xml` does not list them.
    assumed_plain: BTreeSet<String>,
}

struct Property {
    content: Content,
    was_read: Cell<bool>,
}

enum Content {
    Text(String),
    /// The value is marked as encrypted, and no key fits.
    Undecryptable,
    /// The value looks encrypted, and the `security.xml` that might say so is missing or may be another installation's.
    Suspect,
}

/// Whether `security.xml` belongs to this installation, judged by the properties that are marked as encrypted.
#[derive(Clone, Copy, PartialEq)]
enum SecurityFile {
    Verified,
    /// No property is marked.
    Unverified,
    MissingOrForeign,
}

/// Whether a name matches one of the patterns, which are separated by spaces and may each contain one `*`.
pub(super) fn matches_any(patterns: &str, name: &str) -> bool {
    patterns.split_whitespace().any(|pattern| match pattern.split_once('*') {
        Some((prefix, suffix)) => name.strip_prefix(prefix).is_some_and(|rest| rest.ends_with(suffix)),
        None => name == pattern,
    })
}

impl Properties {
    pub(super) fn insert(&mut self, name: &str, value: &str) {
        self.by_name.insert(name.into(), Property { content: Content::Text(value.into()), was_read: Cell::new(false) });
    }

    /// Decrypts a property if necessary, and adds it.
    fn insert_stored(&mut self, property: StoredProperty, security: &SecurityConfig, file: SecurityFile) {
        let mut content = decrypt(&property, security);
        // A random secret can look like a ciphertext. It counts as plaintext if `security.xml` can be trusted to list
        // every encrypted property.
        let may_be_plain = match file {
            SecurityFile::Verified => true,
            SecurityFile::Unverified => property.iv.is_none(),
            SecurityFile::MissingOrForeign => false,
        };
        if matches!(content, Content::Suspect) && may_be_plain && matches_any(SECRETS, &property.name) {
            content = Content::Text(property.value);
            if file == SecurityFile::Unverified {
                self.assumed_plain.insert(property.name.clone());
            }
        }
        self.by_name.insert(property.name, Property { content, was_read: Cell::new(false) });
    }

    /// A property's value with its surrounding spaces, or the most restrictive value if it cannot be decrypted.
    pub(super) fn exact(&self, name: &str) -> Option<&str> {
        let property = self.by_name.get(name)?;
        property.was_read.set(true);
        match &property.content {
            Content::Text(value) => Some(value.as_str()).filter(|value| !value.is_empty()),
            Content::Undecryptable | Content::Suspect => unreadable::safe_value(name),
        }
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.exact(name).map(str::trim).filter(|value| !value.is_empty())
    }

    pub(super) fn is_enabled(&self, name: &str, default: bool) -> bool {
        self.get(name).map_or(default, |value| value.eq_ignore_ascii_case("true"))
    }

    pub(super) fn number(&self, name: &str) -> Option<i64> {
        self.get(name)?.parse().ok()
    }

    /// The items of a list, which is either in the properties `NAME.00001` and so on, or in one value with commas or
    /// spaces.
    pub(super) fn list(&self, name: &str) -> Vec<&str> {
        // The single value is read in any case, so that it is marked as known.
        let single = self.get(name);
        let pattern = format!("{name}.*");
        let child_names = self.names().filter(|other| matches_any(&pattern, other));
        let mut values = Vec::from_iter(child_names.filter_map(|child| self.get(child)));
        if values.is_empty()
            && let Some(single) = single
        {
            values.push(single);
        }
        values.into_iter().flat_map(|value| value.split(',')).flat_map(str::split_whitespace).collect()
    }

    pub(super) fn is_unreadable(&self, name: &str) -> bool {
        self.by_name.get(name).is_some_and(|it| !matches!(it.content, Content::Text(_)))
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.by_name.keys().map(String::as_str)
    }

    /// The names and values of the readable properties. They are not marked as known.
    pub(super) fn texts_mut(&mut self) -> impl Iterator<Item = (&str, &mut String)> {
        self.by_name.iter_mut().filter_map(|(name, property)| match &mut property.content {
            Content::Text(value) => Some((name.as_str(), value)),
            _ => None,
        })
    }

    /// The properties that no part of the import has asked for.
    pub(super) fn unread_names(&self) -> BTreeSet<&str> {
        self.by_name.iter().filter(|(_, it)| !it.was_read.get()).map(|(name, _)| name.as_str()).collect()
    }

    /// Reports the properties that cannot be decrypted. Those that only look encrypted are reported if the import has
    /// asked for them.
    pub(super) fn report_unreadable(&self, report: &mut Report) {
        for (name, property) in &self.by_name {
            if property.was_read.get() && self.assumed_plain.contains(name) {
                let reason = "looks encrypted, but is used as it is, because security.xml does not list it; check that the file is this installation's";
                report.record_changed(ItemKind::Properties, name, reason);
            }
            let reason = match property.content {
                Content::Undecryptable => UNDECRYPTABLE,
                Content::Suspect if property.was_read.get() => {
                    "looks encrypted; name this installation's conf/security.xml with --security-xml, or set the value by hand"
                }
                Content::Suspect | Content::Text(_) => continue,
            };
            report.record_skipped(ItemKind::Properties, name, reason);
            if property.was_read.get() && unreadable::safe_value(name).is_some() {
                report.record_changed(
                    ItemKind::Properties,
                    name,
                    "unreadable, so the most restrictive value is assumed",
                );
            }
        }
    }
}

/// Reads the properties of the database, `security.xml` and `openfire.xml` into the context. Fails if one that decides
/// who has access cannot be decrypted.
pub(super) fn load(
    import: &mut Import<'_>,
    security: &SecurityConfig,
    security_xml: Option<&Path>,
    location: &Path,
) -> Result<()> {
    let mut stored = read_table(import, security)?;
    let path = find_openfire_xml(security_xml, location);
    let openfire_xml = match &path {
        Some(path) => XmlFile::read(path)?,
        None => XmlFile::default(),
    };
    let in_security_xml = security.file.properties.iter().filter(|it| !it.name.starts_with("encrypt."));
    for property in in_security_xml.chain(&openfire_xml.properties) {
        let overrides_database = matches_any(XML_PROPERTIES, &property.name);
        if overrides_database || !stored.contains_key(&property.name) {
            stored.insert(property.name.clone(), property.clone());
        }
    }
    let file =
        if security_xml.is_some() { verify_keys(security, stored.values()) } else { SecurityFile::MissingOrForeign };
    let mut properties = Properties { has_openfire_xml: path.is_some(), ..Properties::default() };
    for property in stored.into_values() {
        properties.insert_stored(property, security, file);
    }
    if let Some(name) = properties.names().find(|it| properties.is_unreadable(it) && unreadable::is_essential(it)) {
        return Err(Error::Input(format!("the property {name:?} decides who has access, but {UNDECRYPTABLE}")));
    }
    import.context.properties = properties;
    Ok(())
}

/// The rows of `ofProperty` by name.
fn read_table(import: &mut Import<'_>, security: &SecurityConfig) -> Result<BTreeMap<String, StoredProperty>> {
    let mut stored = BTreeMap::new();
    import.for_each_row("ofproperty", "properties", &["name"], |_, row| {
        let property = StoredProperty {
            name: row.text("name").into(),
            value: row.text("propvalue").into(),
            is_encrypted: row.flag("encrypted") || security.lists_as_encrypted(row.text("name")),
            iv: row.get("iv").map(String::from),
        };
        stored.insert(property.name.clone(), property);
        Ok(())
    })?;
    Ok(stored)
}

/// Looks for `openfire.xml` beside `security.xml`, and then in Openfire's directory.
fn find_openfire_xml(security_xml: Option<&Path>, location: &Path) -> Option<PathBuf> {
    let beside_security_xml = security_xml.map(|path| path.with_file_name("openfire.xml"));
    let in_installation = location.join("conf/openfire.xml");
    [beside_security_xml, Some(in_installation)].into_iter().flatten().find(|path| path.is_file())
}

/// Tests whether the keys of `security.xml` decrypt all the properties that are marked as encrypted.
fn verify_keys<'a>(security: &SecurityConfig, properties: impl Iterator<Item = &'a StoredProperty>) -> SecurityFile {
    let mut marked = properties.filter(|it| it.is_encrypted && !it.value.is_empty()).peekable();
    if marked.peek().is_none() {
        SecurityFile::Unverified
    } else if marked.all(|it| security.decrypt_property(it.value.trim(), it.iv.as_deref()).is_some()) {
        SecurityFile::Verified
    } else {
        SecurityFile::MissingOrForeign
    }
}

fn decrypt(property: &StoredProperty, security: &SecurityConfig) -> Content {
    let value = property.value.trim();
    let may_be_encrypted = property.is_encrypted || may_be_ciphertext(value, property.iv.is_some());
    if value.is_empty() || !may_be_encrypted {
        return Content::Text(property.value.clone());
    }
    match security.decrypt_property(value, property.iv.as_deref()) {
        Some(plain) => Content::Text(plain),
        None if property.is_encrypted => Content::Undecryptable,
        None => Content::Suspect,
    }
}
