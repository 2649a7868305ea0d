//! The `export-phones` command: writes the phones' accounts, contacts and personal nodes as an XEP-0227 file. For many
//! thousands of phones, importing that file is much faster than `accounts` and `populate`.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::PathBuf;

use clap::Args;
use vesta_xmpp::ns;
use vesta_xmpp::sasl::scram::{Keys, SaltedPassword};
use vesta_xmpp::sasl::{Hash, encode_base64};

use crate::account::{self, Account};
use crate::error::Error;
use crate::phones::{PopulationArguments, stanzas};

const PASSWORD: &str = "loadtest";
const SCRAM_ITERATIONS: u32 = 10_000;

/// Arguments of the `export-phones` command.
#[derive(Debug, Args)]
pub struct ExportPhonesCommand {
    #[command(flatten)]
    size: PopulationArguments,
    /// The virtual host.
    #[arg(long, default_value = "localhost")]
    domain: String,
    /// The XEP-0227 file to write.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// The accounts file to write.
    #[arg(long, value_name = "FILE")]
    accounts: PathBuf,
}

impl ExportPhonesCommand {
    /// # Errors
    /// The size is invalid, or a file can't be written.
    pub fn run(self) -> Result<(), Error> {
        self.size.validate()?;
        let sha1 = salted_password(Hash::Sha1);
        self.write_accounts_file(&sha1)?;
        let credentials = [
            credentials_xml("SCRAM-SHA-1", &sha1),
            credentials_xml("SCRAM-SHA-256", &salted_password(Hash::Sha256)),
            credentials_xml("SCRAM-SHA-512", &salted_password(Hash::Sha512)),
        ];
        self.write_export_file(&credentials.concat()).map_err(Error::file(&self.out))
    }

    /// Writes the file from which the scenarios read the phones' accounts.
    fn write_accounts_file(&self, salted: &SaltedPassword) -> Result<(), Error> {
        let account = |number| Account {
            name: format!("phone{number}"),
            password: PASSWORD.into(),
            salted_password: Some(salted.clone()),
        };
        let lines: Vec<_> = (0..self.size.users).filter_map(|number| account(number).to_line()).collect();
        account::write_lines(&self.accounts, &lines)
    }

    /// Writes the XEP-0227 file. `credentials` is the XML of the SCRAM keys that all users share.
    fn write_export_file(&self, credentials: &str) -> io::Result<()> {
        let mut out = BufWriter::new(File::create(&self.out)?);
        let domain = &self.domain;
        writeln!(out, "<server-data xmlns='urn:xmpp:pie:0'><host jid='{domain}'>")?;
        for number in 0..self.size.users {
            write!(out, "<user name='phone{number}'>{credentials}<query xmlns='{}'>", ns::ROSTER)?;
            for contact in self.size.contacts_of(number) {
                write!(out, "<item jid='phone{contact}@{domain}' subscription='both'/>")?;
            }
            write!(out, "</query><pubsub xmlns='{}'>", ns::PUBSUB)?;
            let [(first_room, _), ..] = self.size.rooms_of(number, domain);
            for (node, item) in stanzas::pep_items(&first_room) {
                write!(out, "<items node='{node}'>{item}</items>")?;
            }
            writeln!(out, "</pubsub></user>")?;
        }
        writeln!(out, "</host></server-data>")?;
        out.flush()
    }
}

/// Derives the salted password for `hash`. All accounts share one salt, so that the keys are derived only once.
fn salted_password(hash: Hash) -> SaltedPassword {
    let salt = vec![1; 16];
    SaltedPassword::derive(hash, &PASSWORD.into(), salt, SCRAM_ITERATIONS)
}

fn credentials_xml(mechanism: &str, salted: &SaltedPassword) -> String {
    let keys = Keys::from_salted_password(salted.hash, &salted.password);
    let salt = encode_base64(&salted.salt);
    let server = encode_base64(keys.server_key.expose());
    let stored = encode_base64(keys.stored_key.expose());
    format!(
        "<scram-credentials xmlns='urn:xmpp:pie:0#scram' mechanism='{mechanism}'><iter-count>{SCRAM_ITERATIONS}</iter-count>\
         <salt>{salt}</salt><server-key>{server}</server-key><stored-key>{stored}</stored-key></scram-credentials>"
    )
}
