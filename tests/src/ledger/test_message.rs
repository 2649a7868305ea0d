//! The messages that the ledger test sends. Each body is derived from the message's identity, so any alteration is
//! detected.

/// A test message, identified by its sender, recipient and sequence number. Accounts are identified by number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TestMessage {
    /// The sender.
    pub from: u32,
    /// The recipient.
    pub to: u32,
    /// The sequence number, counted from 1 for each pair of sender and recipient.
    pub sequence: u32,
}

/// Text that is easily corrupted: markup, and characters of two to four bytes.
const BODY_FILLER: &str = "<&'\">]]> ü☾🜂 ";

impl TestMessage {
    /// The id of the stanza.
    pub fn id(self) -> String {
        let Self { from, to, sequence } = self;
        format!("{from}-{to}-{sequence}")
    }

    /// Parses a stanza id. Returns `None` if it is not the id of a test message.
    pub fn from_id(id: &str) -> Option<Self> {
        let mut numbers = id.split('-').map(|number| number.parse().ok());
        let test_message = Self { from: numbers.next()??, to: numbers.next()??, sequence: numbers.next()?? };
        (test_message.id() == id).then_some(test_message)
    }

    /// The message's body. It is derived from the fields, so any alteration can be detected.
    pub fn text(self, run_id: &str) -> String {
        let filler = BODY_FILLER.repeat(1 + self.sequence as usize % 8);
        format!("ledger {run_id} {} {filler}", self.id())
    }

    /// Parses a message's body.
    ///
    /// # Errors
    /// Returns the text if it is not an unaltered test message of this run.
    pub fn from_text(run_id: &str, text: &str) -> Result<Self, String> {
        let test_message = text.split(' ').nth(2).and_then(Self::from_id);
        test_message.filter(|test_message| test_message.text(run_id) == text).ok_or_else(|| text.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_round_trips_and_alterations_are_detected() {
        let test_message = TestMessage { from: 1, to: 2, sequence: 30 };
        let text = test_message.text("run");
        assert_eq!(TestMessage::from_text("run", &text), Ok(test_message));
        assert_eq!(TestMessage::from_id(&test_message.id()), Some(test_message));
        for altered in
            [text.replace("30", "31"), text.replace('☾', "?"), text.clone() + " ", text.replace("run", "nur")]
        {
            assert_eq!(TestMessage::from_text("run", &altered), Err(altered));
        }
        assert_eq!(TestMessage::from_id("1-2"), None);
        assert_eq!(TestMessage::from_id("1-2-03"), None);
    }
}
