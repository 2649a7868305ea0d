//! File transfer: HTTP upload (XEP-0363), Jingle (XEP-0234) and stream initiation (XEP-0096).
//!
//! Files are streamed in chunks. To cancel a transfer, drop its future, which also tells the peer. A received file is
//! checked against its size and its hash. Peer-to-peer transfers use SOCKS5 (XEP-0065, 0260) and fall back to the XMPP
//! stream (XEP-0047, 0261). Neither is encrypted end to end, and SOCKS5 streams are plaintext.
//!
//! ```no_run
//! # async fn example(client: vesta_client::Client) -> Result<(), vesta_client::files::TransferError> {
//! use vesta_client::files::Options;
//!
//! let mut offers = client.file_offers();
//! client.set_available().await?;
//! while let Some(offer) = offers.next().await {
//!     if offer.from.bare_str() == "romeo@example.com" {
//!         println!("saved {:?}", offer.save_in("downloads".as_ref(), &Options::default()).await?);
//!     }
//! }
//! # Ok(()) }
//! ```

mod file;
mod in_band;
mod jingle;
mod socks5;
mod stream_initiation;
mod upload;

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::io::AsyncWrite;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Jid, bytestreams};

use self::file::FileSink;
pub use self::file::{FileInfo, OutgoingFile};
use crate::extension::Subscription;
use crate::{Client, Error};

/// A transfer fails after this long without progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the recipient has to accept an offer.
const OFFER_TIMEOUT: Duration = Duration::from_secs(600);

/// Why a transfer has failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TransferError {
    /// The recipient does not want the file.
    #[error("the recipient has declined the file")]
    Declined,
    /// The peer has ended the transfer, with this reason.
    #[error("the peer has ended the transfer: {0}")]
    Ended(String),
    /// The data does not have its announced size or hash.
    #[error("the file does not have its announced {0}")]
    Corrupt(&'static str),
    /// A download has more than this many bytes.
    #[error("the file is larger than {0} bytes")]
    TooLarge(u64),
    /// The peer or the server lacks a required feature.
    #[error("{0}")]
    Unsupported(String),
    /// Reading or writing the file or the bytestream failed.
    #[error(transparent)]
    Io(#[from] std::io::Error),
    /// The XMPP or HTTP exchange has failed.
    #[error(transparent)]
    Xmpp(#[from] Error),
}

type Result<T> = std::result::Result<T, TransferError>;

async fn with_stall_timeout<T>(step: impl Future<Output = T>) -> Result<T> {
    Ok(tokio::time::timeout(STALL_TIMEOUT, step).await.map_err(|_| Error::TimedOut("the transfer's next step"))?)
}

fn malformed_error(reason: &str) -> TransferError {
    Error::Malformed(reason.into()).into()
}

/// The protocol that offers a file to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// Jingle file transfer (XEP-0234).
    Jingle,
    /// Stream initiation (XEP-0096), which Smack and Spark use.
    StreamInitiation,
}

/// Options for a file transfer.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Options {
    /// The protocol for offering a file. Default: Jingle if the recipient advertises it.
    pub protocol: Option<Protocol>,
    /// Uses only the XMPP stream. That is slow, but the peer cannot make this client connect anywhere or learn its
    /// address.
    pub in_band_only: bool,
    /// A local address at which the peer may connect directly. Default: only the server's proxy is offered.
    pub direct_address: Option<IpAddr>,
    progress: Option<Arc<dyn Fn(u64) + Send + Sync>>,
}

impl Options {
    /// Calls `progress` with the number of bytes transferred so far.
    #[must_use]
    pub fn on_progress(self, progress: impl Fn(u64) + Send + Sync + 'static) -> Self {
        Self { progress: Some(Arc::new(progress)), ..self }
    }

    fn report_progress(&self, bytes: u64) {
        if let Some(progress) = &self.progress {
            progress(bytes);
        }
    }
}

enum ProtocolOffer {
    Jingle(jingle::JingleOffer),
    StreamInitiation(stream_initiation::SiOffer),
}

/// An incoming file offer. Dropping the offer declines it.
pub struct Offer {
    /// The sender.
    pub from: Jid,
    /// The file's metadata, as the sender announced it.
    pub file: FileInfo,
    inner: ProtocolOffer,
}

impl Offer {
    /// Receives the file into `writer`. After an error, discard the written data.
    ///
    /// # Errors
    /// See [`TransferError`].
    pub async fn accept(self, writer: impl AsyncWrite + Send + Unpin, options: &Options) -> Result<()> {
        let mut writer = writer;
        let sink = FileSink::new(&mut writer, &self.file, options);
        match self.inner {
            ProtocolOffer::Jingle(offered) => Box::pin(offered.receive(sink, options)).await,
            ProtocolOffer::StreamInitiation(offered) => Box::pin(offered.receive(sink, options)).await,
        }
    }

    /// Saves the file in `directory` under its [safe name](FileInfo::safe_name), prefixed with a number if that name is
    /// taken. A failed or cancelled transfer leaves no file.
    ///
    /// # Errors
    /// See [`TransferError`].
    pub async fn save_in(self, directory: &Path, options: &Options) -> Result<PathBuf> {
        let (writer, partial_file_guard) = file::create_partial_file(directory, &self.file.safe_name()).await?;
        self.accept(writer, options).await?;
        Ok(partial_file_guard.keep())
    }
}

impl Client {
    /// Subscribes to incoming file offers. This also advertises file transfer, so call it before
    /// [`Client::set_presence`].
    pub fn file_offers(&self) -> Subscription<Offer> {
        self.advertise(
            jingle::FEATURES
                .into_iter()
                .chain(stream_initiation::FEATURES)
                .chain([bytestreams::NAMESPACE, in_band::NAMESPACE]),
        );
        let client = self.clone();
        Subscription::with_interceptor(self, move |request, subscription| {
            let offer = match crate::jingle::parse_session_initiate(&request, jingle::FILE_TRANSFER_NS) {
                Some(initiation) => jingle::parse_offer(&client, request, &initiation),
                None if request.has_payload(stream_initiation::SI_NS, "si") => {
                    stream_initiation::parse_offer(&client, request)
                }
                None => return Some(request),
            };
            // A request whose offer cannot be parsed is consumed too.
            if let Some(offer) = offer {
                subscription.push(offer);
            }
            None
        })
    }

    /// Offers a file to one device, and sends it if it is accepted within ten minutes.
    ///
    /// # Errors
    /// See [`TransferError`].
    pub async fn send_file(&self, to: impl Into<Jid>, file: OutgoingFile, options: &Options) -> Result<()> {
        let to = to.into();
        if !to.is_full() {
            return Err(TransferError::Unsupported(format!(
                "{to} is not a full JID; upload the file to reach an account"
            )));
        }
        // Send an empty file in band, because its recipient would disconnect from a proxy before the stream is
        // activated.
        let options = &Options { in_band_only: options.in_band_only || file.info.size == 0, ..options.clone() };
        let is_jingle = match options.protocol {
            Some(protocol) => protocol == Protocol::Jingle,
            None => self.info(to.clone(), None).await?.has(jingle::FILE_TRANSFER_NS),
        };
        let outcome = if is_jingle {
            Box::pin(jingle::send(self, to, file, options)).await
        } else {
            Box::pin(stream_initiation::send(self, to, file, options)).await
        };
        match outcome {
            Err(TransferError::Ended(reason)) if reason == "decline" => Err(TransferError::Declined),
            Err(TransferError::Xmpp(Error::Refused(error))) if error.condition == Condition::Forbidden => {
                Err(TransferError::Declined)
            }
            outcome => outcome,
        }
    }
}
