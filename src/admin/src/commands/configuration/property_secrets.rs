//! A heuristic that recognizes secrets among stored properties.

/// These suggest a secret anywhere in a name, even within a word.
const FRAGMENTS: [&str; 14] = [
    "passw",
    "passphrase",
    "pwd",
    "secret",
    "token",
    "credential",
    "connectionstring",
    "apikey",
    "accesskey",
    "privatekey",
    "serverkey",
    "cookiekey",
    "encryptionkey",
    "signingkey",
];
/// A name that ends with one of these words describes a secret without holding it.
const ATTRIBUTES: [&str; 12] = [
    "algorithm",
    "count",
    "days",
    "expiry",
    "length",
    "lifetime",
    "policy",
    "seconds",
    "size",
    "timeout",
    "ttl",
    "type",
];
/// A shorter word after `Basic` is taken for prose.
const BASIC_CREDENTIALS_BYTES_MIN: usize = 12;

/// Whether the key suggests a secret, or the value contains credentials.
pub(crate) fn is_secret(key: &str, value: &str) -> bool {
    let is_empty_or_flag = matches!(value.to_lowercase().as_str(), "" | "true" | "false");
    !is_empty_or_flag && (names_secret(key) || assigns_secret(value) || has_credentials(&value.to_lowercase()))
}

/// Splits a name at punctuation and at camel-case boundaries, into lowercase words.
fn words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    for character in name.chars() {
        if character.is_uppercase() && spaced.ends_with(char::is_lowercase) {
            spaced.push(' ');
        }
        spaced.push(if character.is_alphabetic() { character } else { ' ' });
    }
    spaced.split_whitespace().map(str::to_lowercase).collect()
}

/// Whether a key or a parameter with this name is likely to hold a secret.
fn names_secret(name: &str) -> bool {
    let words = words(name);
    let joined = words.concat();
    let is_secret_word = |word: &String| match word.as_str() {
        "key" | "salt" | "sig" => true,
        "bypass" | "compass" => false,
        word => word.ends_with("pass"),
    };
    match words.last().map(String::as_str) {
        Some("auth" | "authorization") => true,
        Some(last) if ATTRIBUTES.contains(&last) => false,
        _ => words.iter().any(is_secret_word) || FRAGMENTS.iter().any(|fragment| joined.contains(fragment)),
    }
}

/// Whether the value has a parameter such as `apikey=…`, or a JSON field such as `"token":…`.
fn assigns_secret(value: &str) -> bool {
    let is_separator = |it: char| !it.is_alphanumeric() && !"._-".contains(it);
    for sign in ["=", "\":"] {
        // Every piece except the last is followed by the sign, and so ends with a name.
        let pieces = value.rsplit(sign).skip(1);
        let mut names = pieces.filter_map(|piece| piece.trim_end().rsplit(is_separator).next());
        if names.any(names_secret) {
            return true;
        }
    }
    false
}

/// Whether a lowercase value is a URL with a user, an HTTP authorization or a private key.
fn has_credentials(value: &str) -> bool {
    let is_authorization = match Vec::from_iter(value.split_whitespace()).as_slice() {
        ["bearer", _] | ["authorization:", ..] => true,
        ["basic", encoded] => encoded.len() >= BASIC_CREDENTIALS_BYTES_MIN,
        _ => false,
    };
    let mut authorities = value.split("://").skip(1).filter_map(|rest| rest.split(['/', ' ']).next());
    let has_url_with_user = authorities.any(|authority| authority.contains('@'));
    // A JDBC URL may have the form `jdbc:…:user/password@host`.
    let has_jdbc_login =
        value.starts_with("jdbc:") && value.split_once('@').is_some_and(|(login, _)| login.contains('/'));
    is_authorization || has_url_with_user || has_jdbc_login || value.contains("private key-----")
}
