//! Follows `<xi:include/>` among the children of `<server-data/>`, `<host/>` and `<user/>` (XEP-0227 §5). Deeper ones
//! are users' data.

use std::collections::HashSet;
use std::path::{Component, Path, PathBuf};

use percent_encoding::percent_decode_str;
use vesta_xmpp::Element;

use super::import::{Import, file_size};
use super::reader::Reader;
use crate::{Result, input_error};

const NS_XINCLUDE: &str = "http://www.w3.org/2001/XInclude";
/// The longest chain of includes.
const DEPTH_MAX: usize = 8;

/// Handles an element that was just entered, and reads or skips the rest of it.
pub(super) type Visitor<'v> = dyn FnMut(&mut Import<'_>, &mut Reader, &Element) -> Result<()> + 'v;

/// The files of an import, by their canonical paths.
#[derive(Default)]
pub(super) struct Files {
    /// The export's directory. No include leaves it.
    pub(super) root: PathBuf,
    /// The files that the command names, or that are in a directory that it names.
    pub(super) named: HashSet<PathBuf>,
    pub(super) visited: HashSet<PathBuf>,
    /// Inside a `<user/>`, the files that it has included. Several users may include the same file.
    pub(super) visited_by_user: Option<HashSet<PathBuf>>,
    /// The chain of files that are being read.
    pub(super) open: Vec<PathBuf>,
    pub(super) total_bytes: u64,
}

/// What an include refers to.
enum Target {
    File(PathBuf),
    Missing,
    /// A URI with a scheme, a path outside the export's directory, or something that is not a file.
    Forbidden,
}

/// Resolves a URI reference against a directory, without access to the file system.
fn join(directory: &Path, reference: &str) -> PathBuf {
    let mut path = directory.to_owned();
    for part in Path::new(reference).components() {
        if part == Component::ParentDir {
            path.pop();
        } else {
            path.push(part);
        }
    }
    path
}

fn has_scheme(reference: &str) -> bool {
    reference.contains(":/") || reference.starts_with("file:")
}

impl Files {
    /// Finds the file that `href` names. It tries the standard's reading first, and then those of known exporters.
    fn resolve(&self, reader: &Reader, href: &str) -> Target {
        let decode = |reference: &str| percent_decode_str(reference).decode_utf8_lossy().into_owned();
        let mut directory = self.open.last().and_then(|file| file.parent()).unwrap_or(&self.root).to_owned();
        for base in reader.bases() {
            let base_directory = base.trim_end_matches(|it| it != '/');
            directory = join(&directory, &decode(base_directory));
        }
        let standard = join(&directory, &decode(href));
        if reader.bases().chain([href]).any(has_scheme) || !standard.starts_with(&self.root) {
            return Target::Forbidden;
        }
        // Tigase writes the platform's paths, not escaped and relative to the export's directory.
        let others = [join(&directory, href), join(&self.root, href), join(&self.root, &href.replace('\\', "/"))];
        // Files made for Openfire's plug-in have paths from a working directory above the export.
        let from_above = self.root.ancestors().map(|ancestor| join(ancestor, href));
        let mut candidates =
            [standard].into_iter().chain(others).chain(from_above).filter(|path| path.starts_with(&self.root));
        match candidates.find_map(|path| path.canonicalize().ok()) {
            Some(path) if path.starts_with(&self.root) && path.is_file() => Target::File(path),
            Some(_) => Target::Forbidden,
            None => Target::Missing,
        }
    }
}

impl Import<'_> {
    /// Visits the remaining children of the current element, with each include replaced by its content.
    pub(super) fn visit_children(&mut self, reader: &mut Reader, visit: &mut Visitor<'_>) -> Result<()> {
        while let Some(child) = reader.next_child()? {
            if child.is(NS_XINCLUDE, "include") {
                self.include(reader, &child, visit)?;
            } else {
                visit(self, reader, &child)?;
            }
            self.importer.progress.advance(reader.take_progress());
        }
        Ok(())
    }

    /// Visits the content of the included file, or of the fallback if that file cannot be used.
    fn include(&mut self, reader: &mut Reader, include: &Element, visit: &mut Visitor<'_>) -> Result<()> {
        let href = include.attribute("href").unwrap_or_default();
        let subject = format!("{href} in {}", reader.path.display());
        if include.attribute("xpointer").is_some() || include.attribute("parse").is_some_and(|it| it != "xml") {
            let reason = "only whole XML files can be included; remove the attributes parse and xpointer";
            self.importer.report.record_skipped("includes", subject, reason);
            self.visit_fallback(reader, visit)?;
            return Ok(());
        }
        match self.files.resolve(reader, href) {
            Target::File(path) if self.files.open.len() <= DEPTH_MAX => {
                self.include_file(path, &subject, visit)?;
                reader.skip()
            }
            Target::Missing => {
                let has_fallback = self.visit_fallback(reader, visit)?;
                if !has_fallback {
                    return Err(reader.error(format_args!(
                        "cannot include {href:?}: the file is missing or inaccessible; copy the whole export, and import its main file"
                    )));
                }
                let reason = "the file is missing, so the fallback is imported";
                self.importer.report.record_changed("includes", subject, reason);
                Ok(())
            }
            Target::File(_) | Target::Forbidden => Err(reader.error(format_args!(
                "cannot include {href:?}: only files in this directory or below, at most {DEPTH_MAX} deep"
            ))),
        }
    }

    /// Reads the rest of an include, and returns whether it has a fallback.
    fn visit_fallback(&mut self, reader: &mut Reader, visit: &mut Visitor<'_>) -> Result<bool> {
        let mut has_fallback = false;
        while let Some(child) = reader.next_child()? {
            if child.is(NS_XINCLUDE, "fallback") && !has_fallback {
                has_fallback = true;
                self.visit_children(reader, visit)?;
            } else {
                self.skip_unknown(reader, &child)?;
            }
        }
        Ok(has_fallback)
    }

    /// Visits the root elements of an included file, unless the file is a repetition. `subject` names the include in
    /// the report.
    fn include_file(&mut self, path: PathBuf, subject: &str, visit: &mut Visitor<'_>) -> Result<()> {
        let files = &mut self.files;
        let is_first_visit = files.visited.insert(path.clone());
        // Inside a `<user/>`, only that user's earlier includes make the file a repetition.
        let is_new = match &mut files.visited_by_user {
            Some(visited) => visited.insert(path.clone()),
            None => is_first_visit,
        };
        if !is_new || files.open.contains(&path) {
            let reason = "the file is included repeatedly or in a loop, and is imported once";
            self.importer.report.record_skipped("includes", subject, reason);
            return Ok(());
        }
        let is_in_total = is_first_visit && files.named.contains(&path);
        if !is_in_total {
            files.total_bytes += file_size(&path)?;
            self.importer.progress.begin(files.total_bytes);
        }
        let mut reader = Reader::open(&path)?.with_renames(&self.importer.renames);
        files.open.push(path);
        // Tigase's pep.xml has two root elements.
        self.visit_children(&mut reader, visit)?;
        if !reader.has_elements {
            return Err(input_error(&reader.path, "the included file has no XML elements; export it again"));
        }
        self.finish_file(&mut reader);
        Ok(())
    }
}
