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
    file.children().filter(|it| it.namespace() == HASHES_NS).filter_map(parse_hash).collect()
}

fn parse_hash(hash: &Element) -> Option<(String, Vec<u8>)> {
    let algorithm = hash.attribute("algo")?;
    let text = hash.text();
    let digest = if text.trim().is_empty() { Vec::new() } else { stanza::decode_base64(&text)? };
    Some((algorithm.into(), digest))
}

/// The `<description/>` that announces a file.
fn file_description(info: &FileInfo) -> Element {
    let field = |name: &str, text: &str| Element::new(FILE_TRANSFER_NS, name).with_text(text);
    let mut file = Element::new(FILE_TRANSFER_NS, "file");
    file.push(field("name", &info.name));
    file.push(field("size", &info.size.to_string()));
    if let Some(media_type) = &info.media_type {
        file.push(field("media-type", media_type));
    }
    if let Some(digest) = info.hash("sha-256") {
        file.push(Element::new(HASHES_NS, "hash").with("algo", "sha-256").with_text(encode_base64(digest)));
    }
    Element::new(FILE_TRANSFER_NS, "description").with_child(file)
}

/// The id of a transport's bytestream.
fn sid_of(transport: &Element) -> &str {
    transport.attribute("sid").unwrap_or_default()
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
    /// Sends a Jingle action whose one `<content/>` has these children.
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
        if let Some(checksum) = jingle.child(FILE_TRANSFER_NS, "checksum") {
            self.checksums.extend(checksum.children().flat_map(parse_hashes).take(CHECKSUMS_PER_ACTION_MAX));
            self.checksums.truncate(CHECKSUMS_MAX);
        }
        if action_of(&jingle) == "session-terminate" {
            Err(TransferError::Ended(reason_of(&jingle)))
        } else {
            Ok(jingle)
        }
    }

    /// Skips the peer's actions until one of `actions` arrives.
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

    /// Sends a SOCKS5 negotiation report such as `candidate-used`, which may name a candidate.
    async fn send_transport_info(&mut self, sid: &str, name: &str, candidate: Option<&StreamHost>) -> Result<()> {
        let report = Element::new(SOCKS5_TRANSPORT_NS, name).with_optional("cid", candidate.map(|it| &it.id));
        let transport = Element::new(SOCKS5_TRANSPORT_NS, "transport").with("sid", sid).with_child(report);
        self.send("transport-info", [transport]).await
    }

    /// Waits for the peer's next SOCKS5 negotiation report.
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
        let own_choice = self.try_peer_candidates(sid, peer_transport).await?;
        let report = self.next_transport_info().await?;
        let peer_choice = own_hosts
            .hosts
            .iter()
            .find(|it| report.name() == "candidate-used" && report.attribute("cid") == Some(&it.id))
            .cloned();
        match (own_choice, peer_choice) {
            (Some((host, stream)), peer_choice) if own_choice_wins(&host, peer_choice.as_ref(), is_initiator) => {
                if !host.is_proxy {
                    return Ok(Some(stream));
                }
                // The peer has offered this proxy, so the peer must activate it.
                let is_activated = self.next_transport_info().await?.name() == "activated";
                Ok(is_activated.then_some(stream))
            }
            (_, Some(host)) if host.is_proxy => self.activate_own_proxy(sid, &mut own_hosts, &host).await,
            (_, Some(host)) => own_hosts.open_bytestream(&client, &host).await.map(Some),
            (_, None) => Ok(None),
        }
    }

    /// Connects to one of the peer's candidates, highest priority first, and reports the outcome to the peer.
    async fn try_peer_candidates(
        &mut self,
        sid: &str,
        peer_transport: Option<&Element>,
    ) -> Result<Option<(StreamHost, TcpStream)>> {
        let client = self.session.client.clone();
        let mut hosts: Vec<StreamHost> = match peer_transport {
            Some(transport) => transport.children().filter_map(StreamHost::parse).collect(),
            None => Vec::new(),
        };
        hosts.sort_by_key(|it| Reverse(it.priority));
        let destination = bytestreams::destination_address(sid, &self.session.peer, &client.own_jid()?.into());
        let connected = connect_to_any(&client, hosts, &destination).await;
        match &connected {
            Some((host, _)) => self.send_transport_info(sid, "candidate-used", Some(host)).await?,
            None => self.send_transport_info(sid, "candidate-error", None).await?,
        }
        Ok(connected)
    }

    /// Activates the proxy that the peer has chosen from our candidates, and reports the outcome to the peer.
    async fn activate_own_proxy(
        &mut self,
        sid: &str,
        own_hosts: &mut OfferedHosts,
        proxy: &StreamHost,
    ) -> Result<Option<TcpStream>> {
        let client = self.session.client.clone();
        let opened = own_hosts.open_bytestream(&client, proxy).await;
        match opened {
            Ok(stream) => {
                self.send_transport_info(sid, "activated", Some(proxy)).await?;
                Ok(Some(stream))
            }
            Err(error) => {
                tracing::debug!(%error, "cannot activate the proxy");
                self.send_transport_info(sid, "proxy-error", None).await?;
                Ok(None)
            }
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
    let outcome = offer_and_send(&mut transfer, client, &to, &mut file, options).await;
    transfer.terminate(outcome).await
}

/// The steps of `send` before the end of the session.
async fn offer_and_send(
    transfer: &mut Transfer,
    client: &Client,
    to: &Jid,
    file: &mut OutgoingFile,
    options: &Options,
) -> Result<()> {
    let sid = random::id();
    let description = file_description(&file.info);
    let wants_proxies = true;
    let own_hosts = OfferedHosts::gather(client, to, &sid, options, wants_proxies).await?;
    let transport =
        if options.in_band_only { in_band_transport(&sid, BLOCK_BYTES) } else { socks5_transport(&sid, &own_hosts) };
    transfer.send("session-initiate", [description, transport]).await?;
    let mut answer = tokio::time::timeout(OFFER_TIMEOUT, transfer.wait_for_action(&["session-accept"]))
        .await
        .map_err(|_| Error::TimedOut("the recipient's decision"))??;
    let mut socks5_stream = None;
    if !options.in_band_only {
        let is_initiator = true;
        socks5_stream = transfer.negotiate_socks5(&sid, own_hosts, transport_of(&answer), is_initiator).await?;
        if socks5_stream.is_none() {
            answer = propose_in_band_fallback(transfer, &sid).await?;
        }
    }
    if let Some(mut stream) = socks5_stream {
        transfer.run_until_terminated(file.write_to(&mut stream, options)).await?;
    } else {
        let block_bytes = negotiated_block_bytes(transport_of(&answer));
        let mut in_band = InBandStream::new(client, to, &sid);
        transfer.run_until_terminated(in_band.send(file, block_bytes, options)).await?;
    }
    wait_for_receipt(transfer).await
}

/// Proposes an in-band stream after SOCKS5 has failed. Returns the recipient's `transport-accept`.
async fn propose_in_band_fallback(transfer: &mut Transfer, sid: &str) -> Result<Element> {
    transfer.send("transport-replace", [in_band_transport(sid, BLOCK_BYTES)]).await?;
    let answer = with_stall_timeout(transfer.wait_for_action(&["transport-accept", "transport-reject"])).await??;
    if action_of(&answer) == "transport-reject" {
        return Err(TransferError::Unsupported("no transport could connect to the recipient".into()));
    }
    Ok(answer)
}

/// Waits until the recipient, who checks the hash first, confirms the file or ends the session.
async fn wait_for_receipt(transfer: &mut Transfer) -> Result<()> {
    // The session may have ended while the data was sent. Its `drop_reason` is `None` from then on.
    while transfer.session.drop_reason.is_some() {
        match with_stall_timeout(transfer.next_action()).await? {
            Ok(action) if action.child(FILE_TRANSFER_NS, "received").is_some() => break,
            Ok(_) => {}
            Err(TransferError::Ended(reason)) if reason == "success" => break,
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Whether the candidate that this side has connected to beats the peer's choice. With equal priorities, the
/// initiator's choice wins.
fn own_choice_wins(own: &StreamHost, peer: Option<&StreamHost>, is_initiator: bool) -> bool {
    let Some(peer) = peer else { return true };
    if own.priority == peer.priority { is_initiator } else { own.priority > peer.priority }
}

/// An incoming offer that has not been accepted yet.
pub(super) struct JingleOffer {
    transfer: Transfer,
    description: Element,
    transport: Element,
}

/// Parses a `session-initiate`. Returns `None` unless it offers a file of a known size over a supported transport.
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
    /// Accepts the offer, receives and checks the file, and ends the session.
    pub(super) async fn receive(self, sink: FileSink<'_>, options: &Options) -> Result<()> {
        let Self { mut transfer, description, transport } = self;
        let outcome = accept_and_receive(&mut transfer, description, &transport, sink, options).await;
        transfer.terminate(outcome).await
    }
}

/// The steps of `JingleOffer::receive` before the end of the session.
async fn accept_and_receive(
    transfer: &mut Transfer,
    description: Element,
    transport: &Element,
    mut sink: FileSink<'_>,
    options: &Options,
) -> Result<()> {
    if transport.namespace() == SOCKS5_TRANSPORT_NS {
        let socks5_stream = accept_socks5(transfer, description, transport, options).await?;
        if let Some(mut stream) = socks5_stream {
            transfer.run_until_terminated(sink.read_from(&mut stream)).await?;
        } else {
            let replacement = with_stall_timeout(transfer.wait_for_action(&["transport-replace"])).await??;
            let fallback = transport_of(&replacement)
                .filter(|it| it.namespace() == IN_BAND_TRANSPORT_NS)
                .ok_or_else(|| malformed_error("an unknown transport"))?;
            let no_description = None;
            receive_in_band(transfer, "transport-accept", no_description, fallback, &mut sink).await?;
        }
    } else {
        receive_in_band(transfer, "session-accept", Some(description), transport, &mut sink).await?;
    }
    wait_for_late_checksum(transfer, &mut sink).await?;
    sink.finish().await
}

/// Accepts a session that offers a SOCKS5 transport, and negotiates the stream. Returns `None` if no candidate works.
async fn accept_socks5(
    transfer: &mut Transfer,
    description: Element,
    transport: &Element,
    options: &Options,
) -> Result<Option<TcpStream>> {
    let client = transfer.session.client.clone();
    let peer = transfer.session.peer.clone();
    let sid = sid_of(transport);
    // Offer our own proxies only if the sender has offered no candidate.
    let wants_proxies = transport.children().next().is_none();
    let own_hosts = OfferedHosts::gather(&client, &peer, sid, options, wants_proxies).await?;
    transfer.send("session-accept", [description, socks5_transport(sid, &own_hosts)]).await?;
    // Trying none of the sender's candidates makes SOCKS5 fail, so the sender falls back to an in-band stream.
    let offered = if options.in_band_only { None } else { Some(transport) };
    let is_initiator = false;
    transfer.negotiate_socks5(sid, own_hosts, offered, is_initiator).await
}

/// Accepts an in-band transport with the Jingle action `accept_action`, and receives the data.
async fn receive_in_band(
    transfer: &mut Transfer,
    accept_action: &str,
    description: Option<Element>,
    transport: &Element,
    sink: &mut FileSink<'_>,
) -> Result<()> {
    let sid = sid_of(transport);
    // The stream is created before the answer is sent, so that it receives the sender's first request.
    let mut in_band = InBandStream::new(&transfer.session.client, &transfer.session.peer, sid);
    let accepted_transport = in_band_transport(sid, negotiated_block_bytes(Some(transport)));
    transfer.send(accept_action, description.into_iter().chain([accepted_transport])).await?;
    transfer.run_until_terminated(in_band.receive(None, sink)).await
}

/// If the offer has named a hash algorithm without a digest, the sender announces the digest after the data. Waits for
/// that digest and gives it to the sink. An incomplete file fails anyway, so it needs no digest.
async fn wait_for_late_checksum(transfer: &mut Transfer, sink: &mut FileSink<'_>) -> Result<()> {
    if !sink.is_complete() {
        return Ok(());
    }
    let Some((algorithm, digest)) = &mut sink.expected_hash else { return Ok(()) };
    while digest.is_empty() {
        let announced = transfer.checksums.iter().find(|(name, checksum)| *name == *algorithm && !checksum.is_empty());
        if let Some((_, checksum)) = announced {
            digest.clone_from(checksum);
        } else {
            with_stall_timeout(transfer.next_action()).await??;
        }
    }
    Ok(())
}
