//! Replaces `-` in the arguments of an import with the files that arrive on standard input.

use std::path::{Path, PathBuf};

use super::action::{ImportAction, ImportOptions};
use crate::command::common::received::Received;
use crate::command::common::stdio::is_dash;
use crate::command::common::{Failure, stdio};

impl ImportAction {
    pub(super) fn options(&mut self) -> &mut ImportOptions {
        match self {
            Self::Openfire { common, .. }
            | Self::Xep0227 { common, .. }
            | Self::Csv { common, .. }
            | Self::Sqlite { common, .. } => common,
        }
    }

    /// How many arguments name standard input. For `import sqlite` this is 0, because that command reads standard input
    /// itself, as `vesta restore` does.
    fn count_dashes(&mut self) -> usize {
        let count = match self {
            Self::Openfire { source, security_xml, .. } => {
                usize::from(schema_suffix(source).is_some()) + usize::from(security_xml.as_deref().is_some_and(is_dash))
            }
            Self::Xep0227 { paths, .. } => paths.iter().filter(|path| is_dash(path)).count(),
            Self::Csv { file, .. } => usize::from(is_dash(file)),
            Self::Sqlite { .. } => return 0,
        };
        count + usize::from(self.options().rename_map.as_deref().is_some_and(is_dash))
    }

    /// Reads standard input, if an argument names it.
    pub(super) fn receive(&mut self) -> Result<Option<Received>, Failure> {
        match self.count_dashes() {
            0 => Ok(None),
            1 => Received::new(stdio::open_input()?, &self.options().target.data).map(Some),
            _ => Err(Failure::Usage(
                "only one input can be `-`; send a tar archive, and give the options the names of its files".into(),
            )),
        }
    }

    /// Reserves standard output for the option that names it.
    pub(super) fn reserve_output(&mut self) -> Result<(), Failure> {
        let prints_config = matches!(self, Self::Openfire { write_config: Some(path), .. } if is_dash(path));
        let options = self.options();
        let prints_report = options.report.as_deref().is_some_and(is_dash);
        match usize::from(prints_config) + usize::from(prints_report) {
            0 => Ok(()),
            1 if !options.json => stdio::reserve_output(),
            _ => Err(Failure::Usage(
                "only one of --json, `--report -` and `--write-config -` can use standard output; get the other with --dry-run".into(),
            )),
        }
    }

    /// Points the arguments at the received files.
    pub(super) fn use_files(&mut self, received: &mut Received) -> Result<(), Failure> {
        if let Some(map) = &mut self.options().rename_map {
            if is_dash(map) {
                *map = received.csv_file()?;
            } else if let Some(member) = received.member(map) {
                *map = received.set_aside(&member, "rename-map")?;
            }
        }
        match self {
            Self::Openfire { source, security_xml, common, .. } => {
                *security_xml = find_security_xml(received, security_xml.take())?;
                if let Some(suffix) = schema_suffix(source) {
                    common.stream_name = Some(format!("openfire {source}"));
                    *source = format!("{}{suffix}", find_openfire_database(received)?.display());
                }
            }
            Self::Xep0227 { paths, common, .. } if paths.iter().any(|path| is_dash(path)) => {
                common.stream_name = Some("xep0227 -".into());
                paths.retain(|path| !is_dash(path));
                paths.extend(find_xml(received)?);
            }
            Self::Csv { file, common, .. } if is_dash(file) => {
                common.stream_name = Some("csv -".into());
                *file = received.csv_file()?;
            }
            _ => {}
        }
        Ok(())
    }
}

/// The text after the dash of `-` or `-#SCHEMA`. `None` for any other source.
fn schema_suffix(source: &str) -> Option<&str> {
    source.strip_prefix('-').filter(|rest| rest.is_empty() || rest.starts_with('#'))
}

/// Resolves `--security-xml`. A name means that member of the received archive if there is one, and otherwise a local
/// file. Without a name, the archive is searched. With `-`, the only received file is the fallback.
fn find_security_xml(received: &Received, option: Option<PathBuf>) -> Result<Option<PathBuf>, Failure> {
    if let Some(name) = option.as_deref().filter(|name| !is_dash(name)) {
        return Ok(received.member(name).or(option));
    }
    match received.directory_with(&["/security.xml"])? {
        Some(directory) => Ok(Some(directory.join("security.xml"))),
        None if option.is_some() => received.only_file().map(Some),
        None => Ok(None),
    }
}

/// Finds Openfire's data among the received files: an embedded database, a single dump, or a directory of dumps.
fn find_openfire_database(received: &Received) -> Result<PathBuf, Failure> {
    if let Some(directory) = received.directory_with(&["/openfire.script"])? {
        let home = if directory.ends_with("embedded-db") { directory.parent().map(Path::to_path_buf) } else { None };
        return Ok(home.unwrap_or(directory));
    }
    if let Ok(file) = received.only_file() {
        return Ok(file);
    }
    let dump = received.directory_with(&[".sql", ".csv", ".sql.gz", ".csv.gz"])?;
    dump.ok_or_else(|| Failure::Usage("the archive has no openfire.script, and no .sql or .csv files".into()))
}

/// The only received file, or else the directories with .xml files.
fn find_xml(received: &Received) -> Result<Vec<PathBuf>, Failure> {
    if let Ok(file) = received.only_file() {
        #[cfg(feature = "importers")]
        vesta_import_export::xep0227::check_complete(&file)?;
        return Ok(vec![file]);
    }
    let directories = received.directories_with(&[".xml"]);
    if directories.is_empty() { Err(Failure::Usage("the archive has no .xml files".into())) } else { Ok(directories) }
}
