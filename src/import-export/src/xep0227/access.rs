//! Decides whether an imported account is locked, and which credentials open it.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use percent_encoding::percent_decode_str;
use regex::Regex;
use vesta_engine::store::{Credentials, Verifier};
use vesta_xmpp::sasl::Hash;
use vesta_xmpp::{BareJid, Element, Jid, Secret};

use super::credentials::parse_verifier;
use crate::ItemKind;
use crate::locks::LockEnd;
use crate::{Importer, Result};

/// The values of Tigase's `status` with which an account can log in.
const OPEN_STATUSES: [&str; 4] = ["active", "vip", "paid", "undefined_active"];
/// The first version of ejabberd's `ban_account` sets a password that begins like this.
const BANNED_PASSWORD_PREFIX: &str = "BANNED_ACCOUNT--";
/// The second version stores an element with this namespace in the private XML.
pub(super) const NS_EJABBERD_BAN: &str = "jabber:ejabberd:banned";

static PASSWORD_HASH: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r"(?xi-u)
          ^scram: | ^==(MULTI_)?SCRAM== | ^SCRAM-SHA-\d+\$
        | ^\{(S?SHA|S?MD5|B?CRYPT|PBKDF2|ARGON2|SCRAM|SASL)[\w-]*\}                      # LDAP
        | ^\$(1|2[abxy]?|5|6|y|apr1|argon2\w*|scrypt|pbkdf2[\w-]*)\$[[:graph:]]{16}      # crypt(3)
    ";
    Regex::new(pattern).expect("the pattern is valid")
});

/// Whether a password looks like an MD5 or SHA digest. It is imported, because the exporters write no bare digests.
fn resembles_digest(password: &[u8]) -> bool {
    [32, 40, 64, 128].contains(&password.len()) && password.iter().all(u8::is_ascii_hexdigit)
}

/// An account's credentials and state in the input.
#[derive(Default)]
pub(super) struct Access {
    /// The user name as the source spells it.
    pub(super) name: String,
    /// The text in the place of a password, which exporters also use for other things.
    pub(super) password_field: Option<String>,
    /// A password from an element that holds nothing else.
    pub(super) password: Option<Secret>,
    pub(super) verifiers: BTreeMap<Hash, Verifier>,
    /// Why the source refused the account's logins.
    pub(super) closure: Option<String>,
    /// The external provider that owns the account in Vesta's own export.
    pub(super) provider: Option<String>,
}

fn is_false(value: &str) -> bool {
    ["false", "0", "no"].iter().any(|it| value.eq_ignore_ascii_case(it))
}

/// Whether the element holds Tigase's settings for a disabled host.
pub(super) fn disables_host(element: &Element) -> bool {
    element.name() == "vhost" && element.attribute("enabled").is_some_and(is_false)
}

pub(super) fn report_lock(importer: &mut Importer, account: &BareJid, cause: &str) {
    let reason = format!("locked, because {cause} at the source; `vesta ctl user unlock` opens it");
    importer.report.record_changed(ItemKind::Accounts, account, reason);
}

impl Access {
    /// Reads the attributes of `<user/>`. Tigase adds `status` to them, and Prosody `disabled`.
    pub(super) fn read_attributes(&mut self, user: &Element) {
        for (_, name, value) in user.attributes() {
            match name {
                "password" => self.password_field = Some(value.into()),
                "status" if !OPEN_STATUSES.contains(&value) => {
                    self.closure = Some(format!("its status was {value:.40}"))
                }
                "disabled" | "locked" if !is_false(value) => self.closure = Some(format!("it was {name}")),
                "enabled" if is_false(value) => self.closure = Some("it was disabled".into()),
                _ => {}
            }
        }
    }

    /// Whether `text` is the account's name or address, in any spelling.
    fn is_user_name(&self, text: &str, account: &BareJid) -> bool {
        let address = format!("{}@{}", self.name, account.domain());
        let names = [self.name.as_str(), account.local().unwrap_or_default(), address.as_str()];
        names.map(fold_name).contains(&fold_name(text))
    }

    /// Moves the content of the password field to where it belongs: the SCRAM keys, the lock or the password. The error
    /// says why the content cannot be used to log in.
    fn read_password_field(&mut self, account: &BareJid) -> Result<(), &'static str> {
        let Some(field) = self.password_field.take().filter(|it| !it.trim().is_empty()) else { return Ok(()) };
        if let Some((hash, verifier)) = parse_ejabberd_keys(&field) {
            self.verifiers.entry(hash).or_insert(verifier);
        } else if field.starts_with(BANNED_PASSWORD_PREFIX) {
            self.closure = Some("it was banned".into());
        } else if self.is_user_name(&field, account) {
            return Err("the password is the user name, which Openfire's export writes when it cannot read a password");
        } else if PASSWORD_HASH.is_match(&field) {
            return Err("the password looks like a hash that Vesta cannot use");
        } else {
            self.password.get_or_insert(Secret::from(field.as_str()));
        }
        Ok(())
    }

    /// Writes the lock, and then the credentials.
    pub(super) fn write(mut self, importer: &mut Importer, account: &BareJid) -> Result<()> {
        let mut refusal = self.read_password_field(account).err();
        if self.password.as_ref().is_some_and(|password| !matches_verifiers(password, &self.verifiers)) {
            self.password = None;
            refusal = Some("the password does not match the SCRAM keys");
        }
        if let Some(cause) = &self.closure {
            report_lock(importer, account, cause);
            importer.lock(account, LockEnd::Never)?;
        }
        self.write_credentials(importer, account, refusal)
    }

    /// Writes the password if there is one, or else the SCRAM keys. `refusal` says why the input's password is not
    /// used.
    fn write_credentials(self, importer: &mut Importer, account: &BareJid, refusal: Option<&str>) -> Result<()> {
        if let Some(password) = self.password {
            if self.verifiers.is_empty() && resembles_digest(password.expose()) {
                let reason = "the password is hexadecimal, and is imported as it is; if it is a digest, set a new one";
                importer.report.record_changed(ItemKind::Accounts, account, reason);
            }
            return importer.add_password(account, password);
        }
        if self.verifiers.is_empty() {
            let reason = if let Some(provider) = self.provider {
                format!("the provider {provider:.40} owns it; configure that provider here too")
            } else {
                let cause = refusal.unwrap_or("no password in the input");
                format!("{cause}; it needs a new one, or an external provider")
            };
            importer.report.record_changed(ItemKind::Accounts, account, reason);
            return Ok(());
        }
        if let Some(cause) = refusal {
            importer.report.record_changed(
                ItemKind::Accounts,
                account,
                format!("{cause}; only the SCRAM keys are imported"),
            );
        }
        importer.add_verifiers(account, Credentials { verifiers: self.verifiers })
    }
}

/// A user name without differences of letter case, Unicode form and escaping (XEP-0106 or percent-encoding).
fn fold_name(name: &str) -> String {
    let name = percent_decode_str(&name.trim().replace('\\', "%")).decode_utf8_lossy().to_lowercase();
    Jid::parse(&format!("{name}@localhost")).map_or(name, |jid| jid.local().unwrap_or_default().into())
}

/// Whether the password yields the first of the verifiers. Without verifiers, any password matches.
fn matches_verifiers(password: &Secret, verifiers: &BTreeMap<Hash, Verifier>) -> bool {
    let Some((hash, given)) = verifiers.first_key_value() else { return true };
    let salt_per_hash = [(); 3].map(|()| given.salt.clone());
    let derived = Credentials::from_existing_password(password, salt_per_hash, given.iterations);
    derived.verifiers.get(hash).is_some_and(|it| it.stored_key.expose() == given.stored_key.expose())
}

/// Older versions of ejabberd write SCRAM keys as the password `scram:[HASH,]STORED,SERVER,SALT,ITERATIONS`.
fn parse_ejabberd_keys(password: &str) -> Option<(Hash, Verifier)> {
    let fields = Vec::from_iter(password.strip_prefix("scram:")?.split(','));
    let (hash, &[stored, server, salt, iterations]) = fields.split_last_chunk::<4>()?;
    let hash = match hash {
        [] => Hash::Sha1,
        ["sha256"] => Hash::Sha256,
        ["sha512"] => Hash::Sha512,
        _ => return None,
    };
    Some((hash, parse_verifier(hash, iterations, [salt, stored, server]).ok()?))
}
