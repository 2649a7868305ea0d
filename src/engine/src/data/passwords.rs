//! Computes the normalized forms of a password that different clients may use to log in.
//!
//! With SCRAM the client prepares the password, and clients disagree on how: most apply SASLprep (RFC 5802 §2.2), some
//! apply its successor OpaqueString (RFC 8265), and some use the bytes as typed. The forms differ for characters such
//! as `µ`, `ﬁ` and `½`. A verifier therefore holds keys for each distinct form.

use stringprep::tables::{commonly_mapped_to_nothing, non_ascii_space_character, unassigned_code_point};
use unicode_normalization::UnicodeNormalization;
use vesta_notice::{Notice, notice};
use vesta_xmpp::Secret;
use vesta_xmpp::sasl::prepare_password;
use vesta_xmpp::sasl::scram::Keys;

use vesta_xmpp::sasl::Hash;

use super::provider::PasswordRules;
use super::store::{Credentials, Verifier};

pub(crate) const SCRAM_HASHES: [Hash; 3] = [Hash::Sha1, Hash::Sha256, Hash::Sha512];

/// A new password in all forms that clients may use.
pub(crate) struct PasswordForms {
    /// The OpaqueString form.
    pub(crate) primary: Secret,
    /// The other forms that differ from `primary`. Empty for ASCII.
    pub(crate) alternatives: Vec<Secret>,
}

impl PasswordForms {
    /// The verifiers for all hash functions, each with one of the salts.
    pub(crate) fn derive_credentials(&self, salts: [Vec<u8>; 3], iterations: u32) -> Credentials {
        let verifiers = SCRAM_HASHES.into_iter().zip(salts).map(|(hash, salt)| {
            let derive = |form: &Secret| Keys::derive(hash, form, &salt, iterations);
            let Keys { stored_key, server_key } = derive(&self.primary);
            let alternatives = self.alternatives.iter().map(derive).collect();
            (hash, Verifier { salt, iterations, stored_key, server_key, alternatives })
        });
        Credentials { verifiers: verifiers.collect() }
    }
}

impl Credentials {
    /// The verifiers of a password that is already in use, so that no rule for new passwords applies. Takes
    /// milliseconds.
    pub fn from_existing_password(password: &Secret, salts: [Vec<u8>; 3], iterations: u32) -> Self {
        let forms = match password_forms(password) {
            Ok(forms) => forms,
            // The password would be refused today, so only the bytes as typed are accepted.
            Err(_) => PasswordForms { primary: password.clone(), alternatives: Vec::new() },
        };
        forms.derive_credentials(salts, iterations)
    }
}

impl PasswordRules {
    /// Checks a new password against the rules, and that clients can log in with it.
    ///
    /// # Errors
    /// A message that says why the password is refused.
    pub fn check_usable(&self, password: &Secret) -> Result<(), String> {
        Ok(self.require_usable(password)?)
    }

    /// [`PasswordRules::check_usable`] with a coded reason.
    pub fn require_usable(&self, password: &Secret) -> Result<(), Notice> {
        password_forms(password)?;
        self.check(password)
    }
}

/// The forms of a new password, or why it can't be used.
pub(crate) fn password_forms(typed: &Secret) -> Result<PasswordForms, Notice> {
    let primary = prepare_password(typed).ok_or_else(|| {
        notice!("password-malformed", "it is empty, too long, or has characters that are not allowed")
    })?;
    // A client may send the SASLprep form by PLAIN. The server then applies OpaqueString to that form, so the form must
    // be valid for OpaqueString too.
    let prepared = saslprep(typed).filter(|prepared| prepare_password(prepared).is_some()).ok_or_else(|| {
        notice!(
            "password-prohibited-characters",
            "it has characters that SASLprep (RFC 4013) prohibits, or mixes right-to-left text with other characters"
        )
    })?;
    let mut alternatives: Vec<Secret> = Vec::new();
    for form in [prepared, typed.clone()] {
        let is_duplicate =
            primary.matches(form.expose()) || alternatives.iter().any(|known| known.matches(form.expose()));
        if !is_duplicate {
            alternatives.push(form);
        }
    }
    Ok(PasswordForms { primary, alternatives })
}

/// SASLprep (RFC 4013), or `None` where it fails.
///
/// SASLprep is defined on Unicode 3.2. Newer characters, such as emoji, pass unless normalization changes them: clients
/// would then disagree on the result, depending on their Unicode version.
pub(crate) fn saslprep(password: &Secret) -> Option<Secret> {
    let text = std::str::from_utf8(password.expose()).ok()?;
    let is_stable = |character: char| character.nfkc().eq([character]);
    if text.chars().any(|character| unassigned_code_point(character) && !is_stable(character)) {
        return None;
    }
    // The library refuses characters newer than Unicode 3.2, so it checks a copy that has a neutral character in their
    // place.
    let known: String =
        text.chars().map(|character| if unassigned_code_point(character) { '?' } else { character }).collect();
    stringprep::saslprep(&known).ok()?;
    // The library's result has the placeholders, so apply SASLprep's mapping and normalization to the real text.
    let mapped = text.chars().map(|character| if non_ascii_space_character(character) { ' ' } else { character });
    let normalized: String = mapped.filter(|character| !commonly_mapped_to_nothing(*character)).nfkc().collect();
    Some(Secret::from(normalized.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all_forms(typed: &str) -> Result<Vec<String>, Notice> {
        let PasswordForms { primary, alternatives } = password_forms(&Secret::from(typed))?;
        let text = |form: &Secret| String::from_utf8_lossy(form.expose()).into_owned();
        Ok(std::iter::once(&primary).chain(&alternatives).map(text).collect())
    }

    #[test]
    fn each_distinct_form_is_listed_once() {
        for (typed, expected) in [
            ("pencil", &["pencil"][..]),
            ("päss🔑", &["päss🔑"]),
            ("שלום", &["שלום"]),
            ("5\u{b5}m", &["5\u{b5}m", "5\u{3bc}m"]),
            ("a\u{a0}b", &["a b", "a\u{a0}b"]),
            ("\u{fb01}e\u{301}", &["\u{fb01}\u{e9}", "fi\u{e9}", "\u{fb01}e\u{301}"]),
        ] {
            assert_eq!(all_forms(typed).expect(typed), expected);
        }
    }

    #[test]
    fn a_password_that_saslprep_clients_cannot_use_is_refused() {
        for typed in ["שלום123", "abcשלום", "שלום🔑", "a\u{fffd}", "a\u{1f130}"] {
            assert!(all_forms(typed).is_err_and(|reason| reason.english().contains("SASLprep")), "{typed}");
        }
    }
}
