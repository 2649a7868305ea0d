//! Lists the principals and key versions in a keytab, which GSS-API has no function for. Only the library uses the
//! keys.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::Path;

use bytes::Buf;

const FILE_BYTES_MAX: u64 = 1 << 20;
/// The format that MIT Kerberos, Heimdal, Java and `ktpass` write.
const FORMAT_VERSION: [u8; 2] = [5, 2];

/// The key versions of each principal.
#[derive(Debug, Default)]
pub(super) struct Keytab {
    versions_by_principal: BTreeMap<String, BTreeSet<u32>>,
}

impl Keytab {
    /// Reads a keytab that has a key for XMPP.
    pub(super) fn read(path: &Path) -> Result<Self, String> {
        let mut bytes = Vec::new();
        let name = path.display();
        std::fs::File::open(path)
            .and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes))
            .map_err(|error| format!("cannot read {name}: {error}; the user who runs Vesta needs this file"))?;
        let keytab = Self::parse(&bytes)
            .filter(|keytab| !keytab.versions_by_principal.is_empty())
            .ok_or_else(|| format!("{name} is empty or not a keytab; export it again"))?;
        if keytab.xmpp_principals().next().is_none() {
            return Err(format!("{name} has only {}; export the key of xmpp/HOSTNAME", keytab.summary()));
        }
        Ok(keytab)
    }

    fn parse(bytes: &[u8]) -> Option<Self> {
        let mut rest = bytes.strip_prefix(&FORMAT_VERSION)?;
        let mut keytab = Self::default();
        // A length of zero ends the file, and a negative one marks a deleted entry.
        while let Some(length) = rest.try_get_i32().ok().filter(|length| *length != 0) {
            let entry = rest.split_off(..length.unsigned_abs() as usize)?;
            if length > 0 {
                let (principal, version) = parse_entry(entry)?;
                keytab.versions_by_principal.entry(principal).or_default().insert(version);
            }
        }
        Some(keytab)
    }

    pub(super) fn xmpp_principals(&self) -> impl Iterator<Item = &str> {
        self.versions_by_principal.keys().map(String::as_str).filter(|principal| is_xmpp_principal(principal))
    }

    pub(super) fn has_other_services(&self) -> bool {
        self.xmpp_principals().count() < self.versions_by_principal.len()
    }

    /// The realm of the XMPP principals, unless they have several.
    pub(super) fn sole_realm(&self) -> Option<&str> {
        let mut realms = self.xmpp_principals().filter_map(|name| name.rsplit('@').next());
        let first = realms.next()?;
        let is_sole = realms.all(|realm| realm == first);
        is_sole.then_some(first)
    }

    /// A text such as `xmpp/example.com@EXAMPLE.COM (kvno 2, 3)`.
    pub(super) fn summary(&self) -> String {
        let entries = self.versions_by_principal.iter().map(|(principal, versions)| {
            format!("{principal} (kvno {})", Vec::from_iter(versions.iter().map(u32::to_string)).join(", "))
        });
        Vec::from_iter(entries).join(", ")
    }
}

fn is_xmpp_principal(principal: &str) -> bool {
    const PREFIX: &str = "xmpp/";
    principal.get(..PREFIX.len()).is_some_and(|start| start.eq_ignore_ascii_case(PREFIX))
}

/// Returns the principal and the key version of one entry.
fn parse_entry(mut entry: &[u8]) -> Option<(String, u32)> {
    let component_count = entry.try_get_u16().ok()?;
    let mut text = || take_field(&mut entry).map(String::from_utf8_lossy);
    let realm = text()?;
    let components: Vec<_> = (0..component_count).map(|_| text()).collect::<Option<_>>()?;
    let _name_type_and_time = entry.try_get_u64().ok()?;
    let short_version = entry.try_get_u8().ok()?;
    let _key_type = entry.try_get_u16().ok()?;
    let _key = take_field(&mut entry)?;
    // An optional 32-bit key version replaces the 8-bit one, unless it is zero.
    let version = entry.try_get_u32().ok().filter(|version| *version != 0).unwrap_or(short_version.into());
    Some((format!("{}@{realm}", components.join("/")), version))
}

/// Reads a field that is preceded by its 16-bit length.
fn take_field<'a>(entry: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = entry.try_get_u16().ok()?;
    entry.split_off(..usize::from(length))
}
