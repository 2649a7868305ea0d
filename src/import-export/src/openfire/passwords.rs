//! Chooses among the forms in which Openfire stores a password.

use std::collections::{BTreeMap, HashMap};

use vesta_engine::store::{Credentials, Verifier};
use vesta_xmpp::sasl::scram::Keys;
use vesta_xmpp::sasl::{Hash, Mechanism};
use vesta_xmpp::{BareJid, Secret};

use super::secrets::{Blowfish, SecurityConfig};
use super::tables::Row;
use super::{Import, RowResult};
use crate::ItemKind;
use crate::xml::SkipReason;
use crate::{Importer, Result, xep0227};

type Verifiers = BTreeMap<Hash, Verifier>;

/// What Openfire knows of an account's password.
pub(super) enum Password {
    Plain(Secret),
    Scram {
        verifiers: Verifiers,
        /// Whether the row also has an encrypted password, which could not be decrypted.
        decryption_failed: bool,
    },
    Missing,
    /// Openfire checks the account's password elsewhere.
    External,
}

pub(super) struct PasswordReader {
    cipher: Option<Blowfish>,
    /// The table `ofUserScram` by user name. From schema 39, it replaces the keys in `ofUser`.
    scram_table: HashMap<String, Verifiers>,
}

fn read_verifier(hash: Hash, row: &Row<'_>) -> Result<Verifier, SkipReason> {
    xep0227::parse_verifier(hash, row.text("iterations"), ["salt", "storedkey", "serverkey"].map(|it| row.text(it)))
}

/// Whether the password matches the first verifier. `None` if there is no verifier.
fn verify(verifiers: &Verifiers, password: &Secret) -> Option<bool> {
    let (hash, keys) = verifiers.first_key_value()?;
    Some(Keys::derive(*hash, password, &keys.salt, keys.iterations).stored_key.matches(keys.stored_key.expose()))
}

impl PasswordReader {
    pub(super) fn new(import: &mut Import<'_>, security: &SecurityConfig) -> Result<Self> {
        let cipher = import.context.property("passwordKey").map(|key| security.derive_blowfish_key(key));
        let mut scram_table: HashMap<String, Verifiers> = HashMap::new();
        import.for_each_row("ofuserscram", "SCRAM keys", &["username", "mechanism"], |_, row| {
            let Some(Mechanism::Scram { hash, .. }) = Mechanism::from_name(row.text("mechanism")) else {
                return Err("the mechanism is not supported".into());
            };
            scram_table.entry(row.text("username").into()).or_default().insert(hash, read_verifier(hash, row)?);
            Ok(())
        })?;
        Ok(Self { cipher, scram_table })
    }

    /// Like Openfire, prefers the encrypted password, then the plain one, then the SCRAM keys.
    pub(super) fn read(&mut self, row: &Row<'_>) -> RowResult<Password> {
        // Invalid SCRAM keys are an error only if there is no password.
        let verifiers = self.take_verifiers(row);
        let encrypted = row.get("encryptedpassword");
        let password = match encrypted {
            Some(text) => self.decrypt(text, verifiers.as_ref().ok()),
            None => row.get("plainpassword").map(Secret::from),
        };
        if let Some(password) = password {
            return Ok(if password.expose().is_empty() { Password::Missing } else { Password::Plain(password) });
        }
        let verifiers = verifiers?;
        let decryption_failed = encrypted.is_some();
        if !verifiers.is_empty() {
            Ok(Password::Scram { verifiers, decryption_failed })
        } else if decryption_failed {
            Err("the password cannot be decrypted; name conf/security.xml with --security-xml".into())
        } else {
            Ok(Password::Missing)
        }
    }

    /// A user's SCRAM keys: those in `ofUserScram`, or else the SHA-1 keys in the user's own row, if it has any.
    fn take_verifiers(&mut self, row: &Row<'_>) -> Result<Verifiers, SkipReason> {
        if let Some(verifiers) = self.scram_table.remove(row.text("username")) {
            return Ok(verifiers);
        }
        if row.get("storedkey").is_none() {
            return Ok(Verifiers::new());
        }
        let keys = read_verifier(Hash::Sha1, row)?;
        Ok(Verifiers::from([(Hash::Sha1, keys)]))
    }

    /// A wrong key occasionally yields valid padding, so the result is checked against the SCRAM keys.
    fn decrypt(&self, text: &str, verifiers: Option<&Verifiers>) -> Option<Secret> {
        let password = Secret::from(self.cipher.as_ref()?.decrypt(text)?.as_str());
        let contradicts_keys = verifiers.and_then(|it| verify(it, &password)) == Some(false);
        if contradicts_keys { None } else { Some(password) }
    }
}

impl Password {
    /// Whether this is `admin`, the password with which Openfire is installed.
    fn is_initial(&self) -> bool {
        match self {
            Self::Plain(password) => password.matches(b"admin"),
            Self::Scram { verifiers, .. } => verify(verifiers, &Secret::from("admin")) == Some(true),
            Self::Missing | Self::External => false,
        }
    }

    pub(super) fn save(self, importer: &mut Importer, account: &BareJid) -> Result<()> {
        let report = &mut importer.report;
        let name_in_openfire = importer.renames.old_name(account).or(account.local());
        if name_in_openfire == Some("admin") && self.is_initial() {
            let reason = "it still has Openfire's initial password, which everybody knows; set another with `vesta ctl user passwd`";
            report.record_changed("passwords", account, reason);
        }
        match self {
            Self::Plain(password) => importer.add_password(account, password)?,
            Self::Scram { verifiers, decryption_failed } => {
                if decryption_failed {
                    let reason = "the password cannot be decrypted, so only its SCRAM-SHA-1 keys are imported; see --security-xml";
                    report.record_changed(ItemKind::Accounts, account, reason);
                }
                importer.add_verifiers(account, Credentials { verifiers })?;
            }
            Self::Missing => {
                let reason = "no password in the input; it needs a new one, or an external provider";
                report.record_changed(ItemKind::Accounts, account, reason);
            }
            Self::External => {
                let reason = "Openfire checked this login with another provider (provider.auth.className); the account needs that provider or a new password";
                report.record_skipped("passwords", account, reason);
            }
        }
        Ok(())
    }
}
