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
        // The input's name omits a URL's credentials, because they may change between two runs.
        let name: String = match source.location.split_once("://") {
            Some((_scheme, rest)) => {
                let after_credentials = rest.rsplit('@').next();
                let without_query = after_credentials.and_then(|location| location.split('?').next());
                without_query.unwrap_or(rest).into()
            }
            None => absolute_path(source.location.as_ref()),
        };
        let database = self.open_database()?;
        let (report, configuration) =
            self.import(&database, &name, |importer| openfire::import(importer, source, &database.settings))?;
        self.conclude(&report, config_file.is_none().then(|| configuration.to_text(WITHOUT_SECRETS)))?;
        let Some(path) = config_file else { return Ok(()) };
        if stdio::is_dash(path) {
            return stdio::copy_to_output(configuration.to_text(WITH_SECRETS).as_bytes());
        }
        let file = std::fs::File::options().write(true).create_new(true).mode(0o600).open(path);
        file.and_then(|mut file| file.write_all(configuration.to_text(WITH_SECRETS).as_bytes()))
            .map_err(io_failure(path))
    }

    pub(super) fn import_xep0227(&self, paths: &[PathBuf], domain: Option<&str>) -> Result<(), Failure> {
        let name = Vec::from_iter(paths.iter().map(|path| absolute_path(path))).join(" ");
        let (report, ()) = self
            .import(&self.open_database()?, &name, |importer| xep0227::import_with_domain(importer, paths, domain))?;
        self.conclude(&report, None)
    }
}
