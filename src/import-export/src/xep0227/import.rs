//! Imports the outer structure of XEP-0227 input: files and hosts.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use vesta_xmpp::{BareJid, Element};

use super::includes::Files;
use super::reader::Reader;
use super::unknown::{Shape, UnknownParts};
use super::{NS_PIE, NS_VESTA, access, openfire_plugin, user};
use crate::locks::LockEnd;
use crate::{Importer, Result, input_error};

/// The namespace of XEP-0227 before version 1.0.
const LEGACY_NS_PIE: &str = "http://www.xmpp.org/extensions/xep-0227.html#ns";

/// The state of one pass over the input files.
pub(super) struct Import<'a> {
    pub(super) importer: &'a mut Importer,
    pub(super) files: Files,
    pub(super) unknown: UnknownParts,
    /// Whether a room or a group is imported. Both refer to groups by name.
    pub(super) may_refer_to_groups: bool,
    /// The names of the groups that are skipped because they exist.
    pub(super) existing_groups: Vec<String>,
}

/// A file's root element. Files are imported in this order, so that a file comes before those that it includes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Root {
    ServerData,
    Host,
    OpenfirePlugin,
    Other,
}

impl Root {
    fn of(element: &Element) -> Self {
        match (element.namespace(), element.name()) {
            (NS_PIE | LEGACY_NS_PIE, "server-data") => Self::ServerData,
            (NS_PIE | LEGACY_NS_PIE, "host") => Self::Host,
            (_, "Openfire" | "Wildfire") => Self::OpenfirePlugin,
            _ => Self::Other,
        }
    }

    /// An unreadable file counts as `Other`. Its error appears when it is imported.
    fn of_file(path: &Path) -> Self {
        match Reader::open(path).and_then(|mut reader| reader.next_child()) {
            Ok(Some(root)) => Self::of(&root),
            Ok(None) | Err(_) => Self::Other,
        }
    }
}

/// Imports files, and the `.xml` files in directories.
pub fn import(importer: &mut Importer, paths: &[PathBuf]) -> Result<()> {
    import_with_domain(importer, paths, None)
}

/// Like [`import()`], with a domain for the files that name none. Those are the files in the format of Openfire's
/// export plug-in.
pub fn import_with_domain(importer: &mut Importer, paths: &[PathBuf], domain: Option<&str>) -> Result<()> {
    // Renames are planned from a first pass over the same files.
    let mut first_pass = importer.silent_copy()?;
    importer.plan_renames(move |survey| {
        first_pass.renames = survey.clone();
        import_files(&mut first_pass, paths, domain)
    })?;
    import_files(importer, paths, domain)?;
    importer.report_stale_references();
    Ok(())
}

fn import_files(importer: &mut Importer, paths: &[PathBuf], domain: Option<&str>) -> Result<()> {
    let mut paths = list_files(paths)?;
    paths.sort_by_cached_key(|path| Root::of_file(path));
    let files = Files {
        total_bytes: paths.iter().map(|path| file_size(path)).sum::<Result<_>>()?,
        named: paths.iter().map(|path| canonical(path)).collect::<Result<_>>()?,
        ..Files::default()
    };
    importer.progress.begin(files.total_bytes);
    let mut import = Import {
        importer,
        files,
        unknown: UnknownParts::default(),
        may_refer_to_groups: false,
        existing_groups: Vec::new(),
    };
    for path in &paths {
        import.import_file(path, domain)?;
    }
    if import.may_refer_to_groups {
        for name in import.existing_groups {
            let reason =
                "imported rooms and groups that refer to it now refer to the existing group; check its members";
            import.importer.report.record_changed("groups", name, reason);
        }
    }
    Ok(())
}

/// Replaces each directory in `paths` with its `.xml` files.
fn list_files(paths: &[PathBuf]) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for path in paths {
        if !path.is_dir() {
            files.push(path.clone());
            continue;
        }
        let entries = std::fs::read_dir(path).and_then(|entries| entries.map(|it| Ok(it?.path())).collect());
        let mut found: Vec<PathBuf> = entries.map_err(|error| input_error(path, error))?;
        found.retain(|file| !file.is_dir() && file.extension().is_some_and(|it| it.eq_ignore_ascii_case("xml")));
        found.sort();
        if found.is_empty() {
            return Err(input_error(path, "the directory has no .xml files"));
        }
        files.extend(found);
    }
    Ok(files)
}

pub(super) fn file_size(path: &Path) -> Result<u64> {
    std::fs::metadata(path).map(|it| it.len()).map_err(|error| input_error(path, error))
}

fn canonical(path: &Path) -> Result<PathBuf> {
    path.canonicalize().map_err(|error| input_error(path, error))
}

impl Import<'_> {
    /// Imports a file that the command names, unless an earlier file has already included it.
    fn import_file(&mut self, path: &Path, domain: Option<&str>) -> Result<()> {
        let is_first_file = self.files.visited.is_empty();
        let file = canonical(path)?;
        let is_first_visit = self.files.visited.insert(file.clone());
        if !is_first_visit {
            return Ok(());
        }
        self.files.root = file.parent().unwrap_or(&file).into();
        self.files.open = vec![file];
        let mut reader = Reader::open(path)?.with_renames(&self.importer.renames);
        openfire_plugin::report_limits_of_xep0227(self, &mut reader)?;
        match reader.next_child()?.map(|root| (Root::of(&root), root)) {
            Some((Root::ServerData | Root::Host, root)) => self.import_outer_element(&mut reader, &root)?,
            Some((Root::OpenfirePlugin, root)) => openfire_plugin::import(self, &mut reader, &root, domain)?,
            Some((Root::Other, _)) if !is_first_file => {
                let reason = "not an export's main file, and nothing that is imported includes it";
                self.importer.report.record_skipped("files", path.display(), reason);
                return Ok(());
            }
            _ => return Err(input_error(path, format_args!("not XEP-0227: expected <server-data xmlns='{NS_PIE}'>"))),
        }
        self.finish_file(&mut reader);
        if reader.next_child()?.is_some() {
            return Err(reader.error("there is more than one root element"));
        }
        Ok(())
    }

    /// Removes the reader's file from the open files, and reports the repairs that the file has needed.
    pub(super) fn finish_file(&mut self, reader: &mut Reader) {
        let name = reader.path.display().to_string();
        self.files.open.pop();
        self.report_replaced_characters(reader, &name);
        if let Some(reason) = reader.encoding_repair() {
            self.importer.report.record_changed("files", name, reason);
        }
    }

    pub(super) fn report_replaced_characters(&mut self, reader: &mut Reader, owner: &dyn Display) {
        if std::mem::take(&mut reader.has_replaced_characters) {
            self.importer.report.record_changed("texts", owner, "characters that XML forbids are replaced with U+FFFD");
        }
    }

    /// Reports the parts of `element` that `shape` lacks.
    pub(super) fn check_shape(&mut self, owner: &dyn Display, element: &Element, shape: &Shape) {
        self.unknown.check(&mut self.importer.report, owner, element, shape);
    }

    /// Reports and skips the element that was just entered.
    pub(super) fn skip_unknown(&mut self, reader: &mut Reader, element: &Element) -> Result<()> {
        let subject = format!("<{}> in {}", element.name(), reader.path.display());
        self.importer.report.record_skipped("elements", subject, "unknown here");
        reader.skip()
    }

    fn import_outer_element(&mut self, reader: &mut Reader, element: &Element) -> Result<()> {
        match (element.namespace(), element.name()) {
            (_, "server-data") => {
                self.check_shape(&reader.path.display(), element, &Shape::container("server-data", ""));
                self.visit_children(reader, &mut |import, reader, child| import.import_outer_element(reader, child))
            }
            (_, "host") | (NS_VESTA, "services") => self.import_host(reader, element),
            _ => self.skip_unknown(reader, element),
        }
    }

    /// Imports the users in a `<host/>`, or the entities in a `<services/>`.
    fn import_host(&mut self, reader: &mut Reader, element: &Element) -> Result<()> {
        let name = element.attribute("jid").unwrap_or_default();
        let Some(host) = BareJid::parse(name).ok().filter(|host| host.local().is_none()) else {
            self.importer.report.record_skipped("hosts", name, "not a domain");
            return reader.skip();
        };
        self.check_shape(&host, element, &Shape::container("host", "jid"));
        let mut accounts = Vec::new();
        let mut is_disabled = false;
        self.visit_children(reader, &mut |import, reader, child| match (child.namespace(), child.name()) {
            (NS_PIE | LEGACY_NS_PIE | "", "user") => {
                if let Some(account) = user::import(import, reader, &host, child)? {
                    accounts.push(account);
                }
                Ok(())
            }
            (NS_VESTA, "entity") => {
                import.check_shape(&host, child, &Shape::container("entity", "kind service name created"));
                import.import_entity(reader, &host, child)
            }
            _ => {
                is_disabled |= access::disables_host(child);
                import.skip_unknown(reader, child)
            }
        })?;
        // The element that disables the host may follow the host's users, so they are locked only now.
        if is_disabled {
            for account in &accounts {
                access::report_lock(self.importer, account, "its host was disabled");
                self.importer.lock(account, LockEnd::Never)?;
            }
        }
        Ok(())
    }
}
