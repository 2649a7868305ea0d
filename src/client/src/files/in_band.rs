//! In-band bytestreams (XEP-0047), in IQ stanzas.

use vesta_xmpp::sasl::encode_base64;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, IqType, Jid};

use super::file::FileSink;
use super::{Options, OutgoingFile, Result, TransferError, malformed_error, with_stall_timeout};
use crate::extension::Subscription;
use crate::{Client, Error, IqRequest, random, stanza};

pub(super) const NAMESPACE: &str = "http://jabber.org/protocol/ibb";
/// The block size that every implementation accepts.
pub(super) const BLOCK_BYTES: usize = 4096;

/// Subscribes to the peer's IQ requests in `namespace` that belong to the stream `sid`.
pub(super) fn subscribe_to_requests(
    client: &Client,
    namespace: &'static str,
    peer: &Jid,
    sid: &str,
) -> Subscription<IqRequest> {
    let peer = peer.clone();
    let sid = sid.to_owned();
    client.requests(move |request| {
        let is_candidate = request.stanza().from.as_ref() == Some(&peer)
            && request.stanza().payload.as_ref().is_some_and(|it| *it.namespace == *namespace);
        is_candidate && request.payload().is_some_and(|it| it.attribute("sid") == Some(&sid))
    })
}

/// An in-band bytestream. It receives the peer's requests from the moment it is created. Dropping an open stream closes
/// it.
pub(super) struct InBandStream {
    client: Client,
    peer: Jid,
    sid: String,
    pub(super) requests: Subscription<IqRequest>,
    is_open: bool,
}

impl InBandStream {
    pub(super) fn new(client: &Client, peer: &Jid, sid: &str) -> Self {
        Self {
            client: client.clone(),
            peer: peer.clone(),
            sid: sid.into(),
            requests: subscribe_to_requests(client, NAMESPACE, peer, sid),
            is_open: false,
        }
    }

    fn element(&self, name: &str) -> Element {
        Element::new(NAMESPACE, name).with("sid", &self.sid)
    }

    /// Opens the stream, sends the file one acknowledged block at a time, and closes the stream.
    pub(super) async fn send(&mut self, file: &mut OutgoingFile, block_bytes: usize, options: &Options) -> Result<()> {
        let client = self.client.clone();
        let peer = Some(self.peer.clone());
        let mut sequence = 0_u16;
        let open = self.element("open").with("block-size", block_bytes.to_string()).with("stanza", "iq");
        client.set(peer.clone(), &open).await?;
        self.is_open = true;
        while let Some(block) = file.next_chunk(block_bytes, options).await? {
            let data = self.element("data").with("seq", sequence.to_string()).with_text(encode_base64(&block));
            tokio::select! {
                biased;
                acknowledged = client.set(peer.clone(), &data) => drop(acknowledged?),
                // Any request from the recipient counts as closing the stream.
                Some(close) = self.requests.next() => {
                    close.answer(None);
                    self.is_open = false;
                    return Err(TransferError::Ended("cancel".into()));
                }
            }
            sequence = sequence.wrapping_add(1);
        }
        self.is_open = false;
        match client.set(peer, &self.element("close")).await {
            // A recipient that has all the data may have closed the stream already.
            Ok(_) | Err(Error::Refused(_)) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Receives until the peer closes the stream. `first` is a request that was read already.
    pub(super) async fn receive(&mut self, mut first: Option<IqRequest>, sink: &mut FileSink<'_>) -> Result<()> {
        let mut sequence = 0_u16;
        loop {
            let request = if let Some(first) = first.take() {
                first
            } else {
                with_stall_timeout(self.requests.next()).await?.ok_or(Error::Closed)?
            };
            let payload = request.payload().ok_or_else(|| malformed_error("an empty request"))?;
            let has_expected_seq =
                self.is_open && payload.attribute("seq").and_then(|it| it.parse().ok()) == Some(sequence);
            match payload.name() {
                "open" if payload.attribute("stanza").is_none_or(|it| it == "iq") => self.is_open = true,
                "data"
                    if let Some(block) = stanza::decode_base64(&payload.text())
                        && has_expected_seq =>
                {
                    sink.write(&block).await?;
                    sequence = sequence.wrapping_add(1);
                }
                "close" => self.is_open = false,
                _ => {
                    request.refuse(&Condition::UnexpectedRequest.into());
                    return Err(malformed_error("the in-band stream is out of order, or not in IQ stanzas"));
                }
            }
            request.answer(None);
            if !self.is_open {
                return Ok(());
            }
        }
    }
}

impl Drop for InBandStream {
    fn drop(&mut self) {
        if self.is_open {
            let close = Envelope::iq(IqType::Set, &random::id(), Some(&self.element("close")));
            self.client.try_send(close.with_to(self.peer.clone()));
        }
    }
}
