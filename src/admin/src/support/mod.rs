//! Code that needs no router: templates and translations, the SMTP client, and the health checks that every node
//! serves.

pub(crate) mod crypto;
pub mod health;
pub mod http;
pub mod mail;
mod mail_oauth;
pub(crate) mod mentions;
pub(crate) mod pages;
mod smtp_session;
