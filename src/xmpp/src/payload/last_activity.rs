//! XEP-0012: Last Activity (version 2.0).

use super::{PayloadError, expect_element, required_attribute};
use crate::{Element, ns};

/// The response to `<query xmlns='jabber:iq:last'/>`. The request is the empty element, [`LastActivity::query`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastActivity {
    /// Seconds since an account's last logout (§3), since a client's user was last active (§4), or since a server
    /// started (§5).
    pub seconds: u64,
    /// The status text of the account's last unavailable presence (§3).
    pub status: Option<String>,
}

impl LastActivity {
    /// The request payload.
    pub fn query() -> Element {
        Element::new(ns::LAST_ACTIVITY, "query")
    }

    /// Reads the `<query/>` of a response.
    ///
    /// # Errors
    /// The element is not a last activity query, or `seconds` is missing or not a number.
    pub fn parse(element: &Element) -> Result<Self, PayloadError> {
        expect_element(element, ns::LAST_ACTIVITY, "query")?;
        let seconds = required_attribute(element, "seconds")?.parse().map_err(|_| PayloadError::Invalid("seconds"))?;
        Ok(Self { seconds, status: Some(element.text()).filter(|status| !status.is_empty()) })
    }

    /// Writes the `<query/>` of a response.
    pub fn to_element(&self) -> Element {
        let element = Self::query().with("seconds", self.seconds.to_string());
        match &self.status {
            Some(status) => element.with_text(status),
            None => element,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_activity_round_trips_through_xml() {
        for status in [None, Some("Heading Home".to_owned())] {
            let last = LastActivity { seconds: 903, status };
            assert_eq!(LastActivity::parse(&last.to_element()), Ok(last));
        }
    }

    #[test]
    fn negative_seconds_are_rejected() {
        let last = LastActivity::query().with("seconds", "-1");
        assert_eq!(LastActivity::parse(&last), Err(PayloadError::Invalid("seconds")));
    }
}
