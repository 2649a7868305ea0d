//! Exports and erases everything about one account.

use std::io::{self, BufWriter, Write};
use std::sync::Arc;

use axum::body::Body;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use vesta_import_export::personal;
use vesta_import_export::xep0227::{Dialect, Exporter};
use vesta_management::personal_data::Erasure;
use vesta_xmpp::BareJid;

use crate::command_registry::Role::Administrator;
use crate::command_registry::{Call, CommandSet, Effect, Registry, text_of};
use crate::commands::common::{refuse_service_address, require_account};
use crate::error::{Error, Notice, Result};
use crate::services::audit::pseudonyms::ErasureScope;
use crate::services::erasure::{self, Options, Report};
use crate::state::Admin;
use crate::types::{Account, Done, OneAccount};

/// An export is written to the response in parts of this size.
const PART_BYTES: usize = 64 * 1024;
const QUEUED_PARTS_MAX: usize = 4;

pub(crate) fn register(registry: &mut Registry) {
    let text = "Export data. Downloads everything about the account, with its messages and files, as a ZIP archive.";
    let command = registry.define("user.export", "GET /users/{account}/export", Administrator, text, export);
    command.effect = Effect::AuditedRead;
    command.download = Some(export_download_response);
    let text = "Erase. Removes the account, and also its messages in rooms and in others' archives, its entries in rosters, and its name in the audit log.";
    registry.define("user.erase", "DELETE /users/{account}/personal-data", Administrator, text, erase);
}

/// Only checks the account. `export_download_response` builds the archive from this output.
async fn export(call: Call, OneAccount { account }: OneAccount) -> Result<Value> {
    require_account(&call, &account).await?;
    Ok(json!({ "account": account }))
}

/// Writes to a response's body.
struct BodyWriter(mpsc::Sender<io::Result<Vec<u8>>>);

impl Write for BodyWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.blocking_send(Ok(bytes.into())).map(|()| bytes.len()).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Streams the account's ZIP archive, which a blocking task writes while the client downloads it.
fn export_download_response(admin: Arc<Admin>, output: Value) -> Response {
    let Ok(account) = BareJid::parse(&text_of(&output["account"])) else {
        return not_found!("account-not-found", "there is no such account", account = output["account"])
            .into_response();
    };
    let name = account.as_str().replace(|it: char| !it.is_ascii_alphanumeric() && !".@-".contains(it), "_");
    let (sender, mut parts) = mpsc::channel(QUEUED_PARTS_MAX);
    let runtime = tokio::runtime::Handle::current();
    // The task ends when the response is dropped, because its next write to the channel then fails.
    tokio::task::spawn_blocking(move || {
        let exporter = Exporter { runtime: &runtime, store: &admin.store, dialect: Dialect::Personal };
        let writer = BufWriter::with_capacity(PART_BYTES, BodyWriter(sender.clone()));
        let missing_file_count =
            personal::export(&exporter, &CommandSet::get().modules, &admin.files, &account, writer);
        match missing_file_count {
            Ok(0) => {}
            Ok(count) => {
                tracing::warn!(%account, count, "an export lacks uploaded files; its missing-files.txt says why")
            }
            Err(error) => {
                tracing::warn!(%account, %error, "an export has failed");
                // The error aborts the download. Sending fails only if the client has disconnected.
                let _ = sender.blocking_send(Err(io::Error::other(error)));
            }
        }
    });
    let headers = [
        (header::CONTENT_TYPE, "application/zip".into()),
        (header::CONTENT_DISPOSITION, format!("attachment; filename=\"{name}.zip\"")),
    ];
    (headers, Body::from_stream(futures_util::stream::poll_fn(move |context| parts.poll_recv(context)))).into_response()
}

#[derive(Deserialize, JsonSchema)]
struct EraseAccount {
    /// The account, as user@domain. It may have been removed already.
    account: Account,
    /// Lets other users and rooms keep the messages that they have exchanged with the account.
    #[serde(default)]
    keep_conversations: bool,
}

async fn erase(call: Call, EraseAccount { account, keep_conversations }: EraseAccount) -> Result<Done> {
    refuse_service_address(&call, &account)?;
    call.require_host(account.domain())?;
    // Erasing the caller would remove their name from the audit log, including the entry for this erasure.
    if call.caller.account.as_ref() == Some(&account) {
        return Err(invalid!("own-account-erasure", "you cannot erase your own account; ask another administrator"));
    }
    let options = Options { keep_conversations, audit_scope: ErasureScope::for_caller(&call.caller) };
    match erasure::erase(&call, &account, options).await {
        Ok(report) => Ok(describe_erasure(&account, &report).into()),
        Err(error) if needs_retry_advice(&error) => {
            let remedy = notice!("erasure-unfinished", "The erasure is incomplete: run the command again.");
            let cause = error.notice.reworded(|it| format!("{}.", it.trim_end_matches('.')));
            Err(error.kind.because(cause.followed_by(remedy)))
        }
        Err(error) => Err(error),
    }
}

/// Whether an outage has stopped the erasure. The error `erasure-interrupted` is passed on with its own text.
fn needs_retry_advice(error: &Error) -> bool {
    error.kind == vesta_management::ErrorKind::Unavailable && error.code() != "erasure-interrupted"
}

/// Says what was erased, followed by one sentence for each kind of data that remains.
fn describe_erasure(account: &BareJid, report: &Report) -> Notice {
    let Erasure { deleted_file_count: files, deleted_message_count: messages, .. } = report.erasure;
    let entries = report.roster_entry_count;
    let counts = format!("{files} files, {entries} roster entries, and {messages} messages elsewhere");
    let mut text = if report.account_existed {
        notice!("account-erased", "Erased {account}: {counts}.", account, files, entries, messages)
    } else {
        notice!(
            "account-remains-erased",
            "There is no account {account}. Erased what was left: {counts}.",
            account,
            files,
            entries,
            messages
        )
    };
    if report.erasure.remaining_file_count > 0 {
        let count = report.erasure.remaining_file_count;
        let next =
            notice!("erasure-files-left", "A connection manager deletes {count} more files at its next sweep.", count);
        text = text.followed_by(next);
    }
    if report.erasure.refused_request_count > 0 {
        let count = report.erasure.refused_request_count;
        let remedy = "enable the modules or finish the upgrade, and run the command again";
        text = text.followed_by(notice!("erasure-partly-refused", "{count} deletions were refused: {remedy}.", count));
    }
    if !report.erasure.keeping_hosts.is_empty() {
        let domains = Vec::from_iter(report.erasure.keeping_hosts.iter().map(String::as_str)).join(", ");
        text = text.followed_by(notice!(
            "erasure-messages-kept",
            "Domains that keep their copies of its messages until an administrator of all domains erases it: {domains}.",
            domains
        ));
    }
    if report.remaining_audit_entry_count > 0 {
        let count = report.remaining_audit_entry_count;
        let cause = "they record the account's own actions or are outside your domain";
        text = text.followed_by(notice!(
            "erasure-audit-entries-left",
            "{count} audit entries keep the name until `vesta ctl user erase` runs, because {cause}.",
            count
        ));
    }
    if !report.is_purged_from_disk {
        text = text.followed_by(notice!(
            "erasure-log-in-use",
            "SQLite's write-ahead log is in use and still has the data: run the command again."
        ));
    }
    text
}
