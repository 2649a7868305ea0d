//! Message carbons (XEP-0280): copies of the messages that the account's other resources send and receive.

use std::sync::atomic::Ordering;

use vesta_xmpp::payload::carbon::ToggleRequest;

use crate::{Client, Error};

impl Client {
    /// Enables carbons ([`Event::Carbon`](crate::Event::Carbon)) until the session ends.
    ///
    /// # Errors
    /// As [`Client::set`].
    pub async fn enable_carbons(&self) -> Result<(), Error> {
        self.set(None, &ToggleRequest::Enable.to_element()).await.map(drop)
    }

    /// Disables carbons.
    ///
    /// # Errors
    /// As [`Client::set`].
    pub async fn disable_carbons(&self) -> Result<(), Error> {
        self.set(None, &ToggleRequest::Disable.to_element()).await.map(drop)
    }

    /// The number of messages dropped as forgeries: carbons that did not come from the client's own account (threat
    /// T24), and results from an archive that was not queried.
    pub fn forged_stanza_count(&self) -> u64 {
        self.forged_stanza_count.load(Ordering::Relaxed)
    }
}
