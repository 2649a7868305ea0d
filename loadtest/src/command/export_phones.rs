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
        // All accounts share one salt, so that the keys are derived only once.
        let keys = [(Hash::Sha1, "SCRAM-SHA-1"), (Hash::Sha256, "SCRAM-SHA-256"), (Hash::Sha512, "SCRAM-SHA-512")].map(
            |(hash, mechanism)| {
                (mechanism, SaltedPassword::derive(hash, &PASSWORD.into(), vec![1; 16], SCRAM_ITERATIONS))
            },
        );
        let account = |number| Account {
            name: format!("phone{number}"),
            password: PASSWORD.into(),
            salted_password: Some(keys[0].1.clone()),
        };
        let lines: Vec<_> = (0..self.size.users).filter_map(|number| account(number).to_line()).collect();
        account::write_lines(&self.accounts, &lines)?;
        self.write(&keys.map(|(mechanism, salted)| credentials_xml(mechanism, &salted)).concat())
            .map_err(Error::file(&self.out))
    }

    fn write(&self, credentials: &str) -> io::Result<()> {
        let mut out = BufWriter::new(File::create(&self.out)?);
        let domain = &self.domain;
        writeln!(out, "<server-data xmlns='urn:xmpp:pie:0'><host jid='{domain}'>")?;
        for number in 0..self.size.users {
            write!(out, "<user name='phone{number}'>{credentials}<query xmlns='{}'>", ns::ROSTER)?;
            for contact in self.size.contacts_of(number) {
                write!(out, "<item jid='phone{contact}@{domain}' subscription='both'/>")?;
            }
            write!(out, "</query><pubsub xmlns='{}'>", ns::PUBSUB)?;
            for (node, item) in stanzas::pep_items(&self.size.rooms_of(number, domain)[0].0) {
                write!(out, "<items node='{node}'>{item}</items>")?;
            }
            writeln!(out, "</pubsub></user>")?;
        }
        writeln!(out, "</host></server-data>")?;
        out.flush()
    }
}

fn credentials_xml(mechanism: &str, salted: &SaltedPassword) -> String {
    let keys = Keys::from_salted_password(salted.hash, &salted.password);
    let [salt, server, stored] =
        [&salted.salt[..], keys.server_key.expose(), keys.stored_key.expose()].map(encode_base64);
    format!(
        "<scram-credentials xmlns='urn:xmpp:pie:0#scram' mechanism='{mechanism}'><iter-count>{SCRAM_ITERATIONS}</iter-count>\
         <salt>{salt}</salt><server-key>{server}</server-key><stored-key>{stored}</stored-key></scram-credentials>"
    )
}
