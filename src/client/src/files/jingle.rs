//! Jingle file transfer (XEP-0234) over SOCKS5 (XEP-0260), with fallback to an in-band stream (XEP-0261). The initiator
//! sends.

use std::cmp::Reverse;

use tokio::net::TcpStream;
use vesta_xmpp::sasl::encode_base64;
use vesta_xmpp::{Element, Jid, bytestreams};

use super::file::FileSink;
use super::in_band::{BLOCK_BYTES, InBandStream};
use super::socks5::{OfferedHosts, StreamHost, connect_to_any};
use super::{
    FileInfo, OFFER_TIMEOUT, Offer, Options, OutgoingFile, Result, TransferError, malformed_error, with_stall_timeout,
};
use crate::jingle::{JINGLE_NS, Session, action_of, contents, reason_of};
use crate::{Client, Error, IqRequest, random, stanza};

pub(super) const FILE_TRANSFER_NS: &str = "urn:xmpp:jingle:apps:file-transfer:5";
const SOCKS5_TRANSPORT_NS: &str = "urn:xmpp:jingle:transports:s5b:1";
const IN_BAND_TRANSPORT_NS: &str = "urn:xmpp:jingle:transports:ibb:1";
const HASHES_NS: &str = "urn:xmpp:hashes:2";
/// The number of checksums that are kept from one Jingle action, and from the whole session.
const CHECKSUMS_PER_ACTION_MAX: usize = 8;
const CHECKSUMS_MAX: usize = 32;
pub(super) const FEATURES: [&str; 6] = [
    JINGLE_NS,
    FILE_TRANSFER_NS,
    SOCKS5_TRANSPORT_NS,
    IN_BAND_TRANSPORT_NS,
    HASHES_NS,
    "urn:xmpp:hash-function-text-names:sha-256",
];

/// One side of a Jingle session that transfers a single file.
pub(super) struct Transfer {
    session: Session,
    content_name: String,
    /// The checksums that the peer has sent after the offer, as (algorithm, digest).
    checksums: Vec<(String, Vec<u8>)>,
}

fn transport_of(jingle: &Element) -> Option<&Element> {
    contents(jingle).next()?.children().find(|it| it.name() == "transport")
}

/// Reads a file's hashes as (algorithm, digest). `<hash-used/>` yields an empty digest.
fn parse_hashes(file: &Element) -> Vec<(String, Vec<u8>)> {
    let hash = |it: &Element| {
        Some((
            it.attribute("algo")?.into(),
            if it.text().trim().is_empty() { Vec::new() } else { stanza::decode_base64(&it.text())? },
        ))
    };
    file.children().filter(|it| it.namespace() == HASHES_NS).filter_map(hash).collect()
}

fn socks5_transport(sid: &str, own_hosts: &OfferedHosts) -> Element {
    let candidate = |it: &StreamHost| {
        it.to_element(SOCKS5_TRANSPORT_NS, "candidate")
            .with("cid", &it.id)
            .with("priority", it.priority.to_string())
            .with("type", if it.is_proxy { "proxy" } else { "direct" })
    };
    Element::new(SOCKS5_TRANSPORT_NS, "transport")
        .with("sid", sid)
        .with("mode", "tcp")
        .with_children(own_hosts.hosts.iter().map(candidate))
}

fn in_band_transport(sid: &str, block_bytes: usize) -> Element {
    Element::new(IN_BAND_TRANSPORT_NS, "transport").with("sid", sid).with("block-size", block_bytes.to_string())
}

fn negotiated_block_bytes(transport: Option<&Element>) -> usize {
    transport.and_then(|it| it.attribute("block-size")?.parse().ok()).unwrap_or(BLOCK_BYTES).clamp(1, BLOCK_BYTES)
}

impl Transfer {
    async fn send(&mut self, action: &str, children: impl IntoIterator<Item = Element>) -> Result<()> {
        let content = Element::new(JINGLE_NS, "content")
            .with("creator", "initiator")
            .with("name", &self.content_name)
            .with("senders", "initiator");
        Ok(self.session.send(action, [content.with_children(children)]).await?)
    }

    /// Waits for the peer's next Jingle action. A `session-terminate` is returned as an error.
    async fn next_action(&mut self) -> Result<Element> {
        let jingle = self.session.next_action().await?;
        self.checksums.extend(
            jingle
                .child(FILE_TRANSFER_NS, "checksum")
                .into_iter()
                .flat_map(Element::children)
                .flat_map(parse_hashes)
                .take(CHECKSUMS_PER_ACTION_MAX),
        );
        self.checksums.truncate(CHECKSUMS_MAX);
        if action_of(&jingle) == "session-terminate" {
            Err(TransferError::Ended(reason_of(&jingle)))
        } else {
            Ok(jingle)
        }
    }

    async fn wait_for_action(&mut self, actions: &[&str]) -> Result<Element> {
        loop {
            let jingle = self.next_action().await?;
            if actions.contains(&action_of(&jingle)) {
                return Ok(jingle);
            }
        }
    }

    /// Runs the data transfer `work`, and aborts it if the peer terminates the session with a failure.
    async fn run_until_terminated(&mut self, work: impl Future<Output = Result<()>>) -> Result<()> {
        tokio::pin!(work);
        tokio::select! {
            biased;
            outcome = &mut work => outcome,
            // No action matches the empty list, so this waits until the session ends.
            ended = self.wait_for_action(&[]) => match ended {
                // The `session-terminate` can arrive before the last data.
                Err(TransferError::Ended(reason)) if reason == "success" => work.await,
                ended => ended.map(drop),
            },
        }
    }

    async fn send_transport_info(&mut self, sid: &str, name: &str, candidate: Option<&StreamHost>) -> Result<()> {
        let report = Element::new(SOCKS5_TRANSPORT_NS, name).with_optional("cid", candidate.map(|it| &it.id));
        self.send(
            "transport-info",
            [Element::new(SOCKS5_TRANSPORT_NS, "transport").with("sid", sid).with_child(report)],
        )
        .await
    }

    async fn next_transport_info(&mut self) -> Result<Element> {
        let info = with_stall_timeout(self.wait_for_action(&["transport-info"])).await??;
        transport_of(&info)
            .and_then(|it| it.children().next())
            .cloned()
            .ok_or_else(|| malformed_error("an empty transport-info"))
    }

    /// Selects a SOCKS5 stream (XEP-0260 §2.3, §2.4). Each side tries the other's candidates, and the higher priority
    /// wins. Returns `None` if no candidate works.
    async fn negotiate_socks5(
        &mut self,
        sid: &str,
        mut own_hosts: OfferedHosts,
        peer_transport: Option<&Element>,
        is_initiator: bool,
    ) -> Result<Option<TcpStream>> {
        let client = self.session.client.clone();
        let mut hosts =
            Vec::from_iter(peer_transport.into_iter().flat_map(Element::children).filter_map(StreamHost::parse));
        hosts.sort_by_key(|it| Reverse(it.priority));
        let connected = connect_to_any(
            &client,
            hosts,
            &bytestreams::destination_address(sid, &self.session.peer, &client.own_jid()?.into()),
        )
        .await;
        self.send_transport_info(
            sid,
            if connected.is_some() { "candidate-used" } else { "candidate-error" },
            connected.as_ref().map(|(host, _)| host),
        )
        .await?;
        let report = self.next_transport_info().await?;
        let used = own_hosts
            .hosts
            .iter()
            .find(|it| report.name() == "candidate-used" && report.attribute("cid") == Some(&it.id))
            .cloned();
        match (connected, used) {
            // With equal priorities, the initiator's choice wins.
            (Some((host, stream)), used)
                if used.as_ref().is_none_or(|used| (host.priority, is_initiator) > (used.priority, !is_initiator)) =>
            {
                // The peer has offered this host, so the peer must activate it if it is a proxy.
                let is_usable = !host.is_proxy || self.next_transport_info().await?.name() == "activated";
                Ok(is_usable.then_some(stream))
            }
            (_, Some(host)) if host.is_proxy => {
                let stream = own_hosts
                    .open_bytestream(&client, &host)
                    .await
                    .inspect_err(|error| tracing::debug!(%error, "cannot activate the proxy"))
                    .ok();
                self.send_transport_info(
                    sid,
                    if stream.is_some() { "activated" } else { "proxy-error" },
                    stream.as_ref().map(|_| &host),
                )
                .await?;
                Ok(stream)
            }
            (_, Some(host)) => own_hosts.open_bytestream(&client, &host).await.map(Some),
            (_, None) => Ok(None),
        }
    }

    /// Terminates the session with the Jingle reason that matches `outcome`.
    async fn terminate(&mut self, outcome: Result<()>) -> Result<()> {
        let reason = match &outcome {
            Ok(()) => "success",
            Err(TransferError::Corrupt(_)) => "media-error",
            Err(_) => "failed-transport",
        };
        let termination = self.session.terminate(reason).await;
        outcome.and(termination.map_err(Into::into))
    }
}

/// Offers the file, negotiates a transport, sends the data, and ends the session.
pub(super) async fn send(client: &Client, to: Jid, mut file: OutgoingFile, options: &Options) -> Result<()> {
    let mut transfer = Transfer {
        session: Session::new(client, to.clone(), &random::id()),
        content_name: "file".into(),
        checksums: Vec::new(),
    };
    let outcome = async {
        let sid = random::id();
        let info = &file.info;
        let text = |name, text: &str| Element::new(FILE_TRANSFER_NS, name).with_text(text);
        let hash = info
            .hash("sha-256")
            .map(|it| Element::new(HASHES_NS, "hash").with("algo", "sha-256").with_text(encode_base64(it)));
        let fields = [text("name", &info.name), text("size", &info.size.to_string())]
            .into_iter()
            .chain(info.media_type.as_ref().map(|it| text("media-type", it)));
        let description = Element::new(FILE_TRANSFER_NS, "description")
            .with_child(Element::new(FILE_TRANSFER_NS, "file").with_children(fields.chain(hash)));
        let wants_proxies = true;
        let own_hosts = OfferedHosts::gather(client, &to, &sid, options, wants_proxies).await?;
        let transport = if options.in_band_only {
            in_band_transport(&sid, BLOCK_BYTES)
        } else {
            socks5_transport(&sid, &own_hosts)
        };
        transfer.send("session-initiate", [description, transport]).await?;
        let mut accepted = tokio::time::timeout(OFFER_TIMEOUT, transfer.wait_for_action(&["session-accept"]))
            .await
            .map_err(|_| Error::TimedOut("the recipient's decision"))??;
        let stream = if options.in_band_only {
            None
        } else {
            let is_initiator = true;
            transfer.negotiate_socks5(&sid, own_hosts, transport_of(&accepted), is_initiator).await?
        };
        if stream.is_none() && !options.in_band_only {
            transfer.send("transport-replace", [in_band_transport(&sid, BLOCK_BYTES)]).await?;
            accepted =
                with_stall_timeout(transfer.wait_for_action(&["transport-accept", "transport-reject"])).await??;
        }
        match stream {
            Some(mut stream) => transfer.run_until_terminated(file.write_to(&mut stream, options)).await?,
            None if action_of(&accepted) == "transport-reject" => {
                return Err(TransferError::Unsupported("no transport could connect to the recipient".into()));
            }
            None => {
                transfer
                    .run_until_terminated(InBandStream::new(client, &to, &sid).send(
                        &mut file,
                        negotiated_block_bytes(transport_of(&accepted)),
                        options,
                    ))
                    .await?
            }
        }
        // The recipient checks the hash, and then confirms or ends the session. The session has a drop reason
        // until it ends.
        while transfer.session.drop_reason.is_some() {
            match with_stall_timeout(transfer.next_action()).await? {
                Ok(info) if info.child(FILE_TRANSFER_NS, "received").is_none() => {}
                Err(error) if !matches!(&error, TransferError::Ended(reason) if reason == "success") => {
                    return Err(error);
                }
                _ => break,
            }
        }
        Ok(())
    };
    let outcome = outcome.await;
    transfer.terminate(outcome).await
}

pub(super) struct JingleOffer {
    transfer: Transfer,
    description: Element,
    transport: Element,
}

pub(super) fn parse_offer(client: &Client, request: IqRequest, jingle: &Element) -> Option<Offer> {
    // Ignore requests to download a file from us, which name the responder as the sender.
    let content = contents(jingle).next().filter(|it| it.attribute("senders") != Some("responder"))?;
    let description = content.child(FILE_TRANSFER_NS, "description")?.clone();
    let transport = transport_of(jingle)
        .filter(|it| [SOCKS5_TRANSPORT_NS, IN_BAND_TRANSPORT_NS].contains(&it.namespace()))?
        .clone();
    let element = description.child(FILE_TRANSFER_NS, "file")?;
    let text = |name| element.child(FILE_TRANSFER_NS, name).map(Element::text);
    let file = FileInfo {
        name: text("name").unwrap_or_default(),
        size: text("size")?.trim().parse().ok()?,
        media_type: text("media-type"),
        hashes: parse_hashes(element),
    };
    let transfer = Transfer {
        content_name: content.attribute("name")?.into(),
        session: Session::from_initiate(client, request, jingle)?,
        checksums: Vec::new(),
    };
    Some(Offer {
        from: transfer.session.peer.clone(),
        file,
        inner: super::ProtocolOffer::Jingle(JingleOffer { transfer, description, transport }),
    })
}

impl JingleOffer {
    pub(super) async fn receive(self, mut sink: FileSink<'_>, options: &Options) -> Result<()> {
        let Self { mut transfer, description, mut transport } = self;
        let client = transfer.session.client.clone();
        let peer = transfer.session.peer.clone();
        let outcome = async {
            let sid_of = |it: &Element| it.attribute("sid").unwrap_or_default().to_owned();
            // The `session-accept` takes the description, so `None` means that the session is accepted.
            let mut description = Some(description);
            let mut stream = None;
            if transport.namespace() == SOCKS5_TRANSPORT_NS {
                let sid = sid_of(&transport);
                // Offer our own proxies only if the sender has offered no candidate.
                let wants_proxies = transport.children().next().is_none();
                let own_hosts = OfferedHosts::gather(&client, &peer, &sid, options, wants_proxies).await?;
                transfer
                    .send("session-accept", description.take().into_iter().chain([socks5_transport(&sid, &own_hosts)]))
                    .await?;
                let offered = if options.in_band_only { None } else { Some(&transport) };
                let is_initiator = false;
                stream = transfer.negotiate_socks5(&sid, own_hosts, offered, is_initiator).await?;
                if stream.is_none() {
                    let replacement = with_stall_timeout(transfer.wait_for_action(&["transport-replace"])).await??;
                    transport = transport_of(&replacement)
                        .filter(|it| it.namespace() == IN_BAND_TRANSPORT_NS)
                        .ok_or_else(|| malformed_error("an unknown transport"))?
                        .clone();
                }
            }
            if let Some(mut stream) = stream {
                transfer.run_until_terminated(sink.read_from(&mut stream)).await?;
            } else {
                let mut in_band = InBandStream::new(&client, &peer, &sid_of(&transport));
                let action = if description.is_some() { "session-accept" } else { "transport-accept" };
                transfer
                    .send(
                        action,
                        description
                            .into_iter()
                            .chain([in_band_transport(&sid_of(&transport), negotiated_block_bytes(Some(&transport)))]),
                    )
                    .await?;
                transfer.run_until_terminated(in_band.receive(None, &mut sink)).await?;
            }
            // An empty digest means that the sender announces the checksum after the data, so wait for it.
            while sink.is_complete()
                && let Some((algorithm, digest)) = sink.expected_hash.as_mut().filter(|(_, digest)| digest.is_empty())
            {
                match transfer.checksums.iter().find(|(name, checksum)| *name == *algorithm && !checksum.is_empty()) {
                    Some((_, checksum)) => digest.clone_from(checksum),
                    None => drop(with_stall_timeout(transfer.next_action()).await??),
                }
            }
            sink.finish().await
        };
        let outcome = outcome.await;
        transfer.terminate(outcome).await
    }
}
