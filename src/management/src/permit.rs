//! The proof that a caller may give out a name.

use vesta_xmpp::BareJid;

use crate::CommandContext;
use crate::coded::Result;

/// A name that the caller may give to an account. Code that creates, approves, invites or renames an account takes this
/// type, and only [`CommandContext::permit_name`] makes one.
#[derive(Debug)]
pub struct NamePermit(BareJid);

impl std::ops::Deref for NamePermit {
    type Target = BareJid;

    fn deref(&self) -> &BareJid {
        &self.0
    }
}

impl CommandContext {
    /// Asks whether the caller may give this name to an account.
    ///
    /// # Errors
    /// `Forbidden` if a role, setting or rule gives the name a right that the caller cannot grant.
    pub async fn permit_name(&self, name: &BareJid) -> Result<NamePermit> {
        self.require_may_assign_name(name).await?;
        Ok(NamePermit(name.clone()))
    }
}
