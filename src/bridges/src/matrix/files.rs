//! Copies the files of XMPP messages to the homeserver.

use reqwest::Method;
use reqwest::header::CONTENT_TYPE;
use ruma_events::room::message::MessageType;
use serde_json::json;

use super::Service;
use super::api::Api;

/// The largest file that is copied to the homeserver. A larger one is sent as a link.
const FILE_BYTES_MAX: usize = 20 << 20;

/// Recognizes an image by its first bytes, and any other file by its name.
fn media_type_of(name: &str, bytes: &[u8]) -> &'static str {
    match bytes {
        [0x89, b'P', b'N', b'G', ..] => "image/png",
        [0xff, 0xd8, 0xff, ..] => "image/jpeg",
        [b'G', b'I', b'F', b'8', ..] => "image/gif",
        [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => "image/webp",
        _ => mime_guess::from_path(name).first_raw().unwrap_or("application/octet-stream"),
    }
}

impl Service {
    /// Copies a file to the homeserver. The URL comes from a user, so private addresses are refused (threat T47).
    pub(super) async fn copy_file_to_homeserver(
        &self,
        user: &str,
        url: &str,
        caption: &str,
    ) -> Result<MessageType, String> {
        let (status, bytes) =
            vesta_common::http::send(self.file_client.request(Method::GET, url)?, FILE_BYTES_MAX).await?;
        if !status.is_success() {
            return Err(format!("HTTP {status}"));
        }
        let name = url.split(['?', '#']).next().and_then(|it| it.rsplit('/').next()).unwrap_or_default();
        let name = percent_encoding::percent_decode_str(name).decode_utf8_lossy().into_owned();
        let media_type = media_type_of(&name, &bytes);
        let info = json!({ "mimetype": media_type, "size": bytes.len() });
        let upload =
            self.api.request(Method::POST, &["media", "v3", "upload"], &[("user_id", user), ("filename", &name)])?;
        let uploaded = Api::send(upload.header(CONTENT_TYPE, media_type).body(bytes)).await?;
        let kind = match media_type.split_once('/') {
            Some(("image", _)) => "m.image",
            Some(("audio", _)) => "m.audio",
            Some(("video", _)) => "m.video",
            _ => "m.file",
        };
        let body = if caption.is_empty() { &name } else { caption };
        let content =
            json!({ "msgtype": kind, "body": body, "filename": name, "url": uploaded["content_uri"], "info": info });
        serde_json::from_value(content).map_err(|error| format!("the homeserver's answer is malformed: {error}"))
    }
}
