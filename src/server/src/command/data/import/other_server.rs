//! `vesta import openfire` and `vesta import xep0227`, which need the feature `importers`.

use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use vesta_import_export::{openfire, xep0227};

use super::action::{ImportOptions, absolute_path};
use crate::command::common::{Failure, io_failure, stdio};

/// The configuration has its secrets only with `--write-config`, and not when it is printed with the report.
const WITH_SECRETS: bool = true;
const WITHOUT_SECRETS: bool = false;

impl ImportOptions {
    pub(super) fn import_openfire(&self, source: &openfire::Source, config_file: Option<&Path>) -> Result<(), Failure> {
        if let Some(path) = config_file.filter(|path| !stdio::is_dash(path) && path.exists()) {
            return Err(Failure::Usage(format!("{} exists already; --write-config needs a new file", path.display())));
        }
        let name = input_name(&source.location);
        let database = self.open_database()?;
        let (report, configuration) =
            self.import(&database, &name, |importer| openfire::import(importer, source, &database.settings))?;
        let Some(path) = config_file else {
            return self.conclude(&report, Some(configuration.to_text(WITHOUT_SECRETS)));
        };
        self.conclude(&report, None)?;
        write_configuration(path, &configuration.to_text(WITH_SECRETS))
    }

    pub(super) fn import_xep0227(&self, paths: &[PathBuf], domain: Option<&str>) -> Result<(), Failure> {
        let name = Vec::from_iter(paths.iter().map(|path| absolute_path(path))).join(" ");
        let database = self.open_database()?;
        let (report, ()) =
            self.import(&database, &name, |importer| xep0227::import_with_domain(importer, paths, domain))?;
        drop(database);
        self.conclude(&report, None)
    }
}

/// Identifies Openfire's database across runs. A URL's credentials are omitted, because they may change between runs.
fn input_name(location: &str) -> String {
    let Some((_scheme, rest)) = location.split_once("://") else { return absolute_path(location.as_ref()) };
    let after_credentials = rest.rsplit('@').next();
    let without_query = after_credentials.and_then(|address| address.split('?').next());
    without_query.unwrap_or(rest).into()
}

/// Writes the configuration to standard output for `-`, or else to a new file that only its owner can read.
fn write_configuration(path: &Path, text: &str) -> Result<(), Failure> {
    if stdio::is_dash(path) {
        return stdio::copy_to_output(text.as_bytes());
    }
    let mut file =
        std::fs::File::options().write(true).create_new(true).mode(0o600).open(path).map_err(io_failure(path))?;
    file.write_all(text.as_bytes()).map_err(io_failure(path))
}
