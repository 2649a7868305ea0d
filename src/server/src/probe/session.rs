//! A logged-in client that tests the delivery of messages, and storage.

use vesta_client::{Client, Config, Error, Event, Events, Stream, stanza};
use vesta_xmpp::payload::hint::Hint;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, FullJid, MessageType, StanzaType, ns};

/// The storage check writes this many random numbers, which make 8 KiB of text. A smaller value could fit into its old
/// database page, so its write would succeed even on a full volume.
const STORED_RANDOM_NUMBERS: usize = 256;

/// 128 random bits, as 32 hexadecimal digits.
pub(crate) fn random_hex() -> Result<String, String> {
    let mut bytes = [0; 16];
    aws_lc_rs::rand::fill(&mut bytes).map_err(|_| "the system provides no random numbers")?;
    Ok(format!("{:032x}", u128::from_be_bytes(bytes)))
}

/// A session that sends no presence, so contacts do not see it and it takes no offline messages.
pub(crate) struct Session {
    pub client: Client,
    pub jid: FullJid,
    events: Events,
}

impl Session {
    /// Logs in on an open connection.
    pub(crate) async fn log_in(mut stream: Stream, config: Config) -> Result<Self, Error> {
        let established = Box::pin(stream.negotiate(&config)).await?;
        let jid = established.jid.clone();
        let (client, events) = Client::from_stream(stream, established, config);
        Ok(Self { client, jid, events })
    }

    /// Sends a chat message, and waits until it arrives or bounces.
    pub(crate) async fn deliver_to(&mut self, recipient: &mut Session, hints: &[Hint]) -> Result<(), String> {
        let text = random_hex()?;
        let mut message = stanza::chat(recipient.jid.clone(), &text);
        for hint in hints {
            message.append(&hint.to_element());
        }
        self.client.send(message).await.map_err(|error| error.to_string())?;
        let arrival = recipient.wait_for(|event| match event {
            Event::Message(message) => stanza::body(&message).filter(|body| *body == text),
            _ => None,
        });
        let bounce = self.wait_for(|event| match event {
            Event::Message(message) if message.kind == StanzaType::Message(MessageType::Error) => {
                stanza::error(&message)
            }
            _ => None,
        });
        tokio::select! {
            arrived = arrival => arrived.map(drop),
            error = bounce => Err(format!("the server refused the message: {}", error?)),
        }
    }

    /// Overwrites one element of the account's private XML storage. Unlike archived messages, these writes do not
    /// accumulate.
    pub(crate) async fn write_to_storage(&mut self) -> Result<(), String> {
        let text = (0..STORED_RANDOM_NUMBERS).map(|_| random_hex()).collect::<Result<String, String>>()?;
        let query =
            Element::new(ns::PRIVATE, "query").with_child(Element::new("urn:vesta:probe:0", "probe").with_text(text));
        match self.client.set(None, &query).await {
            Err(Error::Refused(error))
                if matches!(error.condition, Condition::ServiceUnavailable | Condition::PolicyViolation) =>
            {
                tracing::warn!(%error, "the probe cannot check storage; enable modules.private with a quota above 8 KiB");
                Ok(())
            }
            outcome => outcome.map(drop).map_err(|error| error.to_string()),
        }
    }

    /// Reads events until `select` returns a value. Fails if the session ends first.
    pub(crate) async fn wait_for<T>(&mut self, select: impl Fn(Event) -> Option<T>) -> Result<T, String> {
        loop {
            let event = match self.events.next().await {
                Some(Event::Ended { reason, .. }) => return Err(reason.to_string()),
                Some(Event::NewSession { .. }) | None => return Err("the session was lost".into()),
                Some(event) => event,
            };
            if let Some(selected) = select(event) {
                return Ok(selected);
            }
        }
    }
}
