//! Keeps a change of the run-time settings from sending a secret to another server (threat T67).
//!
//! No command shows a secret, but whoever chooses its destination can read it there. So a secret that is in use gets a
//! new destination only together with the secret itself. Secrets are compared by value, which also covers those that
//! several hosts inherit.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use vesta_admin::mail::Smtp;
use vesta_common::secret::Hidden;
use vesta_identity::{ldap, oidc};
use vesta_notice::{Notice, notice};

use super::Settings;
use super::authentication::Authentication;

/// A secret, as the configuration has it.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Secret {
    Text(String),
    File(PathBuf),
}

/// The servers that get each secret, by the secret's key and value. The set is empty until a secret is in use.
#[derive(Default)]
struct Destinations(BTreeMap<(&'static str, Secret), BTreeSet<String>>);

impl Destinations {
    fn of(settings: &Settings) -> Result<Self, Notice> {
        let mut destinations = Self::default();
        destinations.add_mail(&settings.smtp);
        destinations.add_ldap(&settings.authentication.ldap);
        destinations.add_oidc(&settings.authentication.oidc);
        for host in &settings.hosts {
            let authentication = Authentication::for_host(settings, host)?;
            destinations.add_ldap(&authentication.ldap);
            destinations.add_oidc(&authentication.oidc);
        }
        Ok(destinations)
    }

    fn add_text(&mut self, key: &'static str, text: Option<&Hidden>, servers: &[String]) {
        if let Some(Hidden(text)) = text
            && !text.is_empty()
        {
            self.0.entry((key, Secret::Text(text.clone()))).or_default().extend(servers.iter().cloned());
        }
    }

    fn add_file(&mut self, key: &'static str, file: Option<&Path>, servers: &[String]) {
        if let Some(file) = file {
            self.0.entry((key, Secret::File(file.into()))).or_default().extend(servers.iter().cloned());
        }
    }

    /// The two servers count as one destination: the token endpoint gets the secret, and the mail server gets the
    /// access token that it is worth. The port counts, because another user of the host may listen on it.
    fn add_mail(&mut self, smtp: &Smtp) {
        let token_url = smtp.oauth.token_url.as_deref().unwrap_or_default();
        let port = smtp.port.unwrap_or_default();
        let servers = Vec::from_iter(smtp.host.iter().map(|host| format!("{host} {port} {token_url}")));
        self.add_text("smtp.password", smtp.password.as_ref(), &servers);
        self.add_file("smtp.password_file", smtp.password_file.as_deref(), &servers);
        self.add_file("smtp.oauth.refresh_token_file", smtp.oauth.refresh_token_file.as_deref(), &servers);
    }

    fn add_ldap(&mut self, ldap: &ldap::Config) {
        let mut servers = ldap.urls.clone();
        // Without TLS, anybody on the way to the server gets the password too.
        if !ldap.starttls {
            let unencrypted = ldap.urls.iter().filter(|url| !url.starts_with("ldaps:"));
            servers.extend(unencrypted.map(|url| format!("the network of {url}")));
        }
        self.add_text("authentication.ldap.bind_password", ldap.bind_password.as_ref(), &servers);
        self.add_file("authentication.ldap.bind_password_file", ldap.bind_password_file.as_deref(), &servers);
    }

    fn add_oidc(&mut self, oidc: &oidc::Config) {
        let servers = if oidc.issuer.is_empty() { Vec::new() } else { vec![oidc.issuer.clone()] };
        self.add_text("authentication.oidc.client_secret", oidc.client_secret.as_ref(), &servers);
        self.add_file("authentication.oidc.client_secret_file", oidc.client_secret_file.as_deref(), &servers);
    }
}

/// Fails if the settings `after` send a secret to a server that does not get it under the settings `before`. `entered`
/// has the secrets that the change itself contains.
pub(crate) fn check(before: &Settings, after: &Settings, entered: &[&str]) -> Result<(), Notice> {
    let Destinations(old) = Destinations::of(before)?;
    let Destinations(new) = Destinations::of(after)?;
    for (identity, old_servers) in &old {
        let Some(new_servers) = new.get(identity) else { continue };
        let (secret, value) = identity;
        let is_entered = matches!(value, Secret::Text(text) if entered.contains(&text.as_str()));
        // A secret must not lose all its servers either, because the next change could then give it any.
        let stays = !new_servers.is_empty() && new_servers.is_subset(old_servers);
        if old_servers.is_empty() || stays || is_entered {
            continue;
        }
        if matches!(value, Secret::File(_)) || after.explicit.sets(secret) {
            let text =
                format!("the configuration file sets {secret}, so change the server that gets it in that file too");
            return Err(notice!("secret-server-in-file", "{text}", secret));
        }
        let text =
            format!("this changes the server that gets {secret}, so enter or reset that secret in the same change");
        return Err(notice!("secret-server-changed", "{text}", secret));
    }
    Ok(())
}
