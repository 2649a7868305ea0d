//! `vesta export`: writes the server's data as XEP-0227, or one account's data as a ZIP archive.

use std::collections::BTreeMap;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use vesta_import_export::tarball::Packer;
use vesta_import_export::xep0227::{Dialect, Exporter};
use vesta_import_export::{HostServices, Progress, personal};
use vesta_xmpp::BareJid;

use super::database::{Database, ProgressDisplay};
use crate::command::common::spool::Spool;
use crate::command::common::{Failure, RunArguments, io_failure, output, stdio};
use crate::compose::{self, ComposeError};

/// The options of `vesta export`.
#[derive(Debug, Args)]
pub struct ExportArguments {
    /// The new file. With `--for prosody`, a directory. `-` is standard output, where a directory is a tar archive.
    output: PathBuf,
    /// Export everything about this account, with its files and without its credentials, as a ZIP archive.
    #[arg(long, value_parser = BareJid::parse, conflicts_with_all = ["domain", "reader"])]
    account: Option<BareJid>,
    /// Export only this domain.
    #[arg(long)]
    domain: Option<String>,
    /// The server that will import the export.
    #[arg(long = "for", value_name = "SERVER")]
    reader: Option<TargetServer>,
    #[command(flatten)]
    source: RunArguments,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum TargetServer {
    /// One file for each account
    Prosody,
    /// SCRAM keys that are encoded twice, as Debian 12's ejabberd 23.01 expects
    Ejabberd,
}

/// Writes a new file that only its owner may read. It is written under a temporary name and renamed when complete.
fn write_new_file<T>(
    path: &Path,
    content: impl FnOnce(&mut dyn Write) -> vesta_import_export::Result<T>,
) -> Result<T, Failure> {
    if stdio::is_dash(path) {
        return stdio::write_output(|out| Ok(content(out)?));
    }
    if path.exists() {
        return Err(Failure::Usage(format!("{} exists already", path.display())));
    }
    let directory = path.parent().unwrap_or(Path::new(""));
    let mut file = BufWriter::new(tempfile::NamedTempFile::new_in(directory).map_err(io_failure(path))?);
    let outcome = content(&mut file)?;
    let flushed = file.into_inner().map_err(|error| error.into_error()).map_err(io_failure(path))?;
    let renamed = flushed.persist_noclobber(path).map_err(std::io::Error::from).map_err(io_failure(path))?;
    renamed.sync_all().map_err(io_failure(path))?;
    Ok(outcome)
}

impl ExportArguments {
    pub(crate) fn run(self) -> Result<(), Failure> {
        let database = Database::open_to_read(&self.source)?;
        let dialect = match self.reader {
            _ if self.account.is_some() => Dialect::Personal,
            Some(TargetServer::Ejabberd) => Dialect::Ejabberd23,
            _ => Dialect::Standard,
        };
        let exporter = Exporter {
            runtime: database.runtime.handle(),
            store: database.existing_store(&self.source.data)?,
            dialect,
        };
        match &self.account {
            Some(account) => self.export_account(&database, &exporter, account),
            None => self.export_server(&database, &exporter),
        }
    }

    fn output_name(&self) -> String {
        if stdio::is_dash(&self.output) { "standard output".into() } else { self.output.display().to_string() }
    }

    /// Writes a tar archive with a file for each account. Each is spooled, because tar needs its size first.
    fn pack_accounts<'a>(
        &self,
        exporter: &Exporter<'_>,
        domains: impl Iterator<Item = &'a String>,
        bar: &ProgressDisplay,
        out: &mut dyn Write,
    ) -> Result<(), Failure> {
        let spool = Spool::new(&self.source.data)?;
        let path = spool.path().join("account.xml");
        let mut archive = Packer::new(out);
        for domain in domains {
            exporter.for_each_account(domain, |record| {
                bar.advance(1);
                let mut file = BufWriter::new(std::fs::File::create(&path)?);
                exporter.write_account(&mut file, &record.account)?;
                file.flush()?;
                Ok(archive.move_file(&path, &format!("{}.xml", record.account))?)
            })?;
        }
        archive.finish().map_err(stdio::output_failure)
    }

    fn export_account(&self, database: &Database, exporter: &Exporter<'_>, account: &BareJid) -> Result<(), Failure> {
        let files = compose::open_upload_storage(&database.settings, &self.source.data);
        let unreadable_files = write_new_file(&self.output, |out| {
            personal::export(exporter, vesta_admin::registry::module_declarations(), &files, account, out)
        })?;
        if unreadable_files != 0 {
            return Err(Failure::Unreachable(format!(
                "{unreadable_files} files could not be read; missing-files.txt in the archive says why"
            )));
        }
        output::print_line(format_args!("Exported {account} to {}.", self.output_name()));
        Ok(())
    }

    /// Writes a directory with a file for each account.
    fn write_account_files(
        &self,
        exporter: &Exporter<'_>,
        hosts: &BTreeMap<String, HostServices>,
        bar: &ProgressDisplay,
    ) -> Result<(), Failure> {
        compose::make_directory(&self.output)?;
        for domain in hosts.keys() {
            exporter.for_each_account(domain, |record| {
                bar.advance(1);
                let path = self.output.join(format!("{}.xml", record.account));
                let written = write_new_file(&path, |out| exporter.write_account(out, &record.account));
                written.map_err(|failure| vesta_import_export::Error::Input(failure.to_string()))
            })?;
        }
        Ok(())
    }

    /// Writes all hosts as one XEP-0227 document.
    fn write_single_document(
        &self,
        exporter: &Exporter<'_>,
        hosts: &BTreeMap<String, HostServices>,
        bar: &ProgressDisplay,
    ) -> Result<(), Failure> {
        let content = |out: &mut dyn Write| {
            hosts.keys().try_for_each(|domain| exporter.write_host(out, domain, &|| bar.advance(1)))?;
            // An export for Prosody or ejabberd has only the accounts, and leaves out the services.
            if self.reader.is_some() {
                return Ok(());
            }
            hosts.iter().try_for_each(|(domain, host)| exporter.write_services(out, domain, host))
        };
        write_new_file(&self.output, |out| Exporter::write_document(out, content))?;
        Ok(())
    }

    /// Exports the hosts that have accounts, in the layout that the importing server expects.
    fn export_server(&self, database: &Database, exporter: &Exporter<'_>) -> Result<(), Failure> {
        let mut hosts = database.hosts()?;
        let bar = ProgressDisplay::new();
        if let Some(wanted) = &self.domain {
            hosts.retain(|domain, _| wanted.eq_ignore_ascii_case(domain));
        }
        let mut total = 0;
        let mut empty_domains = Vec::new();
        for domain in hosts.keys() {
            let (count, _) =
                exporter.runtime.block_on(exporter.store.count_users(domain)).map_err(ComposeError::from)?;
            if count == 0 {
                empty_domains.push(domain.clone());
            }
            total += count;
        }
        if total == 0 {
            let domain = self.domain.clone().unwrap_or_else(|| empty_domains.join(", "));
            return Err(Failure::Usage(format!(
                "there are no accounts at {domain}; name the server's configuration with --config"
            )));
        }
        hosts.retain(|domain, _| !empty_domains.contains(domain));
        bar.begin(total);
        if self.reader != Some(TargetServer::Prosody) {
            self.write_single_document(exporter, &hosts, &bar)?;
        } else if stdio::is_dash(&self.output) {
            stdio::write_output(|out| self.pack_accounts(exporter, hosts.keys(), &bar, out))?;
        } else {
            self.write_account_files(exporter, &hosts, &bar)?;
        }
        drop(bar);
        output::print_line(format_args!(
            "Exported {total} accounts of {} to {}.",
            Vec::from_iter(hosts.into_keys()).join(", "),
            self.output_name()
        ));
        Ok(())
    }
}
