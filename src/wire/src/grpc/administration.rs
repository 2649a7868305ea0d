//! The administration service, and the client of `vesta ctl`.

use std::sync::Arc;

use async_trait::async_trait;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status};
use vesta_notice::Notice;
use vesta_xmpp::BareJid;

use super::connect::{connect, connect_socket};
use super::dialer::with_timeout;
use super::{ADMINISTRATION_TIMEOUT, MESSAGE_BYTES_MAX};
use crate::administration::{
    AccountCommand, Administration, AdministrationAddress, AdministrationError, ClusterCommand, ClusterStatus,
    CommandOutcome, SessionRecord, UserRecord,
};
use crate::convert::{MalformedMessage, parse_bare_jid, session_records_from_proto, user_records_from_proto};
use crate::link::LinkError;
use crate::proto;
use crate::proto::administration_client::AdministrationClient as Client;
use crate::proto::administration_server::Administration as Service;
use crate::tls::Security;

/// Passes incoming administration requests to the router.
pub(super) struct AdministrationService {
    pub(super) administration: Arc<dyn Administration>,
}

#[tonic::async_trait]
impl Service for AdministrationService {
    async fn administer(&self, request: Request<proto::AccountCommand>) -> Result<Response<proto::Outcome>, Status> {
        let outcome = self.administration.run_account_command(request.into_inner().try_into()?).await?;
        Ok(Response::new(outcome.into()))
    }

    async fn users(&self, request: Request<proto::UsersRequest>) -> Result<Response<proto::UsersReply>, Status> {
        let proto::UsersRequest { host, after, limit } = request.into_inner();
        let after = after.map(|after| parse_bare_jid(&after, "users.after")).transpose()?;
        let users = self.administration.users(&host, after.as_ref(), limit).await?;
        Ok(Response::new(users.into()))
    }

    async fn sessions(
        &self,
        request: Request<proto::SessionsRequest>,
    ) -> Result<Response<proto::SessionsReply>, Status> {
        let proto::SessionsRequest { host, limit } = request.into_inner();
        let sessions = self.administration.sessions(host.as_deref(), limit).await?;
        Ok(Response::new(sessions.into()))
    }

    async fn status(&self, _: Request<proto::StatusRequest>) -> Result<Response<proto::ClusterStatus>, Status> {
        Ok(Response::new(self.administration.cluster_status().await?.into()))
    }

    async fn call(&self, request: Request<proto::Json>) -> Result<Response<proto::Json>, Status> {
        let text = self.administration.run_json_command(request.into_inner().text).await?;
        Ok(Response::new(proto::Json { text }))
    }

    async fn order(&self, request: Request<proto::ClusterCommand>) -> Result<Response<proto::Outcome>, Status> {
        let command = ClusterCommand::try_from(request.into_inner())?;
        let outcome = self.administration.run_cluster_command(command).await?;
        Ok(Response::new(outcome.into()))
    }
}

/// A client for a router's administration service, over its Unix socket or mutual TLS.
#[derive(Clone)]
pub struct AdministrationClient {
    client: Client<Channel>,
}

impl AdministrationClient {
    /// Connects to the router at `address`. `security` authenticates the caller as an administrator or a router. It is
    /// not used for a Unix socket.
    ///
    /// # Errors
    /// The router is unreachable, or access is refused.
    pub async fn connect(address: &AdministrationAddress, security: &Security) -> Result<Self, LinkError> {
        let channel = match address {
            AdministrationAddress::Socket(path) => connect_socket(path.clone()).await?,
            AdministrationAddress::Network(address) => connect(address, None, security).await?,
        };
        Ok(Self { client: Client::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX) })
    }
}

#[async_trait]
impl Administration for AdministrationClient {
    async fn run_account_command(&self, command: AccountCommand) -> Result<CommandOutcome, AdministrationError> {
        let mut client = self.client.clone();
        let reply = await_reply(client.administer(proto::AccountCommand::from(command))).await?;
        Ok(reply.try_into()?)
    }

    async fn users(
        &self,
        host: &str,
        after: Option<&BareJid>,
        limit: u32,
    ) -> Result<Vec<UserRecord>, AdministrationError> {
        let request = proto::UsersRequest { host: host.to_owned(), after: after.map(BareJid::to_string), limit };
        let mut client = self.client.clone();
        let reply = await_reply(client.users(request)).await?;
        Ok(user_records_from_proto(reply)?)
    }

    async fn sessions(&self, host: Option<&str>, limit: u32) -> Result<Vec<SessionRecord>, AdministrationError> {
        let request = proto::SessionsRequest { host: host.map(str::to_owned), limit };
        let mut client = self.client.clone();
        let reply = await_reply(client.sessions(request)).await?;
        Ok(session_records_from_proto(reply)?)
    }

    async fn cluster_status(&self) -> Result<ClusterStatus, AdministrationError> {
        let mut client = self.client.clone();
        let reply = await_reply(client.status(proto::StatusRequest {})).await?;
        Ok(reply.try_into()?)
    }

    async fn run_json_command(&self, text: bytes::Bytes) -> Result<bytes::Bytes, AdministrationError> {
        let mut client = self.client.clone();
        match with_timeout(ADMINISTRATION_TIMEOUT, client.call(proto::Json { text })).await {
            Ok(reply) => Ok(reply.text),
            Err(status) if status.code() == Code::Unimplemented => {
                let notice =
                    vesta_notice::notice!("server-too-old", "the server is too old for this command; upgrade it");
                Err(AdministrationError::Unavailable(notice))
            }
            Err(status) => Err(status_to_error(&status)),
        }
    }

    async fn run_cluster_command(&self, command: ClusterCommand) -> Result<CommandOutcome, AdministrationError> {
        let mut client = self.client.clone();
        let reply = await_reply(client.order(proto::ClusterCommand::from(command))).await?;
        Ok(reply.try_into()?)
    }
}

/// Waits for the router's reply for at most [`ADMINISTRATION_TIMEOUT`], and converts a failed call's status.
async fn await_reply<T>(call: impl Future<Output = Result<Response<T>, Status>>) -> Result<T, AdministrationError> {
    with_timeout(ADMINISTRATION_TIMEOUT, call).await.map_err(|status| status_to_error(&status))
}

/// The metadata key of an error's notice: its message with a code and arguments, as JSON.
const NOTICE_KEY: &str = "vesta-notice-bin";
/// A larger notice travels only as text, because HTTP/2 limits the size of headers.
const NOTICE_BYTES_MAX: usize = 4096;

impl From<AdministrationError> for Status {
    fn from(error: AdministrationError) -> Self {
        // `administration_error` reverses this mapping. gRPC's own `Unavailable` is left to failures of the transport.
        let code = match &error {
            AdministrationError::Exists => Code::AlreadyExists,
            AdministrationError::NotFound(_) => Code::NotFound,
            AdministrationError::Invalid(_) => Code::InvalidArgument,
            AdministrationError::NoLeader => Code::FailedPrecondition,
            AdministrationError::Unavailable(_) => Code::Aborted,
        };
        let mut status = Status::new(code, error.to_string());
        if let AdministrationError::NotFound(notice)
        | AdministrationError::Invalid(notice)
        | AdministrationError::Unavailable(notice) = error
        {
            attach_notice(&mut status, &notice);
        }
        status
    }
}

/// Adds an error's notice to the metadata of `status`, unless the notice is too large.
fn attach_notice(status: &mut Status, notice: &Notice) {
    let json = notice.to_json();
    if json.len() <= NOTICE_BYTES_MAX {
        let value = tonic::metadata::MetadataValue::from_bytes(json.as_bytes());
        status.metadata_mut().insert_bin(NOTICE_KEY, value);
    }
}

/// Reads the notice that [`attach_notice`] has added, if there is one.
fn attached_notice(status: &Status) -> Option<Notice> {
    let json = status.metadata().get_bin(NOTICE_KEY)?.to_bytes().ok()?;
    Notice::from_json(&json)
}

impl From<MalformedMessage> for AdministrationError {
    fn from(malformed: MalformedMessage) -> Self {
        AdministrationError::Unavailable(malformed.to_string().into())
    }
}

/// Extracts the router's own error from a status. Returns `None` if the call failed before the router could answer.
pub(super) fn administration_error(status: &Status) -> Option<AdministrationError> {
    let message = attached_notice(status).unwrap_or_else(|| crate::administration::notice_from_text(status.message()));
    match status.code() {
        Code::AlreadyExists => Some(AdministrationError::Exists),
        Code::NotFound => Some(AdministrationError::NotFound(message)),
        Code::InvalidArgument => Some(AdministrationError::Invalid(message)),
        Code::FailedPrecondition => Some(AdministrationError::NoLeader),
        Code::Aborted => Some(AdministrationError::Unavailable(message)),
        _ => None,
    }
}

/// Converts any failed call into an error. A failure of the transport counts as `Unavailable`.
fn status_to_error(status: &Status) -> AdministrationError {
    administration_error(status).unwrap_or_else(|| match status.message() {
        "" => AdministrationError::Unavailable(format!("the router did not answer: {}", status.code()).into()),
        message => AdministrationError::Unavailable(message.into()),
    })
}
