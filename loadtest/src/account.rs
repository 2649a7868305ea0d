//! The accounts file, with one line per account. It holds precomputed SCRAM keys (RFC 5802 §5.1 lets a client cache
//! them), so that a login costs the load generator only microseconds.
//!
//! ```text
//! name TAB password TAB hash TAB salt TAB iterations TAB SaltedPassword
//! ```

use std::path::Path;

use vesta_xmpp::Secret;
use vesta_xmpp::sasl::scram::SaltedPassword;
use vesta_xmpp::sasl::{Hash, decode_base64, encode_base64};

use crate::error::Error;

/// An account's credentials.
#[derive(Clone, Debug)]
pub struct Account {
    /// The localpart.
    pub name: String,
    /// The password: ASCII, so that it needs no preparation.
    pub password: String,
    /// The salted password, once the server has sent a salt.
    pub salted_password: Option<SaltedPassword>,
}

impl Account {
    /// Formats the account's line, without a newline. Returns `None` if it has no keys because it has never logged in
    /// with SCRAM.
    pub fn to_line(&self) -> Option<String> {
        let Account { name, password, salted_password: Some(salted) } = self else { return None };
        let salt = encode_base64(&salted.salt);
        let key = encode_base64(salted.password.expose());
        let hash = hash_name(salted.hash);
        let iterations = salted.iterations;
        Some(format!("{name}\t{password}\t{hash}\t{salt}\t{iterations}\t{key}"))
    }
}

/// Reads accounts that [`write_lines`] has written.
///
/// # Errors
/// The file can't be read, or a line is malformed.
pub fn read_accounts(path: &Path) -> Result<Vec<Account>, Error> {
    let text = std::fs::read_to_string(path).map_err(Error::file(path))?;
    let mut accounts = Vec::new();
    for (index, line) in text.lines().enumerate() {
        let Some(account) = parse_account_line(line) else {
            return Err(Error::Usage(format!("{}: line {} is not a valid account", path.display(), index + 1)));
        };
        accounts.push(account);
    }
    Ok(accounts)
}

/// Writes lines that [`Account::to_line`] has made.
///
/// # Errors
/// The file can't be written.
pub fn write_lines(path: &Path, lines: &[String]) -> Result<(), Error> {
    let text: String = lines.iter().flat_map(|line| [line.as_str(), "\n"]).collect();
    std::fs::write(path, text).map_err(Error::file(path))
}

fn parse_account_line(line: &str) -> Option<Account> {
    let fields: Vec<&str> = line.split('\t').collect();
    let [name, password, hash, salt, iterations, key] = fields[..] else { return None };
    let salted = SaltedPassword {
        hash: [Hash::Sha1, Hash::Sha256, Hash::Sha512].into_iter().find(|it| hash_name(*it) == hash)?,
        salt: decode_base64(salt).ok()?,
        iterations: iterations.parse().ok()?,
        password: Secret::new(decode_base64(key).ok()?),
    };
    Some(Account { name: name.into(), password: password.into(), salted_password: Some(salted) })
}

fn hash_name(hash: Hash) -> &'static str {
    match hash {
        Hash::Sha1 => "SHA-1",
        Hash::Sha256 => "SHA-256",
        Hash::Sha512 => "SHA-512",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn account_line_round_trips() {
        let salted = SaltedPassword::derive(Hash::Sha256, &"secret".into(), b"salt".to_vec(), 1);
        let account = Account { name: "load1".into(), password: "secret".into(), salted_password: Some(salted) };
        let line = account.to_line().expect("the account has SCRAM keys");
        assert_eq!(format!("{:?}", parse_account_line(&line).expect("well-formed")), format!("{account:?}"));
        assert!(parse_account_line("load1\tsecret").is_none());
    }
}
