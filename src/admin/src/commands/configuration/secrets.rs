//! Commands that encrypt the stored secrets, and give up those whose key is lost.

use crate::command_registry::Role::Administrator;
use crate::command_registry::{Call, Effect, Registry};
use crate::error::Result;
use crate::types::{Done, Nothing};

pub(crate) fn register(registry: &mut Registry) {
    let text = "Encrypt secrets. Every router needs the same key file. A single process creates its own.";
    registry
        .define("secrets.encrypt", "POST /secrets/encryption", Administrator, text, encrypt)
        .describe_group("Encrypt the secrets in the database");
    let text = "Reset lost secrets. Gives up the secrets that this router's key file cannot decrypt.";
    registry.define("secrets.reset", "POST /secrets/reset", Administrator, text, reset).effect = Effect::Destructive;
}

async fn encrypt(call: Call, _: Nothing) -> Result<Done> {
    call.encrypt_secrets().await?;
    done!("secrets-encryption-enabled", "The stored secrets are encrypted.")
}

async fn reset(call: Call, _: Nothing) -> Result<Done> {
    call.reset_secrets().await?;
    done!("secrets-given-up", "Restart all routers, and enter the secrets that the list of problems names.")
}
