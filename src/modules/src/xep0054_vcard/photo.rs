//! Reads and replaces the photo in an account's vCard. XEP-0398 keeps it equal to the PEP avatar.

use serde::Serialize;
use vesta_engine::admin_requests::SetAsOwner;
use vesta_management::CommandContext;
use vesta_management::coded::Result;
use vesta_xmpp::sasl::{decode_base64, encode_base64};
use vesta_xmpp::{BareJid, Element, ns};

use super::commands::fetch_vcard;

const JPEG_START_OF_SCAN: &[u8] = &[0xff, 0xda];
const JPEG_END_OF_IMAGE: &[u8] = &[0xff, 0xd9];

/// An image in a format that cannot contain scripts.
#[derive(Serialize)]
pub struct Photo {
    /// The media type, such as `image/png`.
    pub media_type: &'static str,
    base64: String,
}

impl Photo {
    /// Recognizes PNG, JPEG, GIF and WebP by their first bytes.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let media_type = match bytes {
            [0x89, b'P', b'N', b'G', ..] => "image/png",
            [0xff, 0xd8, 0xff, ..] => "image/jpeg",
            [b'G', b'I', b'F', b'8', ..] => "image/gif",
            [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => "image/webp",
            _ => return None,
        };
        Some(Self { media_type, base64: encode_base64(bytes) })
    }
}

/// Whether an image file has the end that its format requires. The pixels are not decoded.
pub fn is_complete(bytes: &[u8]) -> bool {
    let last = |marker: &[u8]| bytes.windows(marker.len()).rposition(|window| window == marker);
    match bytes {
        // PNG ends with the chunk `IEND`.
        [0x89, ..] => last(b"IEND").is_some(),
        // In a JPEG, an embedded thumbnail has an end marker of its own. The marker that counts follows the last scan.
        [0xff, ..] => last(JPEG_START_OF_SCAN).is_some_and(|scan| last(JPEG_END_OF_IMAGE) > Some(scan)),
        // GIF ends with a block terminator and the trailer `;`.
        [b'G', ..] => bytes.trim_ascii_end().ends_with(b"\0;"),
        // WebP states the length of its content in the four bytes after `RIFF`.
        [b'R', _, _, _, a, b, c, d, content @ ..] => content.len() >= u32::from_le_bytes([*a, *b, *c, *d]) as usize,
        _ => false,
    }
}

/// The account's photo, if it has one in a known format.
pub async fn load(call: &CommandContext, account: &BareJid) -> Result<Option<Photo>> {
    let card = fetch_vcard(call, account).await?;
    let text = card.child(ns::VCARD, "PHOTO").and_then(|photo| photo.child(ns::VCARD, "BINVAL")).map(Element::text);
    let Some(text) = text else { return Ok(None) };
    let base64: String = text.split_whitespace().collect();
    let Ok(bytes) = decode_base64(&base64) else { return Ok(None) };
    Ok(Photo::from_bytes(&bytes))
}

/// Replaces or removes the account's photo.
pub async fn save(call: &CommandContext, account: &BareJid, photo: Option<Photo>) -> Result<()> {
    let mut card = fetch_vcard(call, account).await?;
    card.retain_children(|child| !child.is(ns::VCARD, "PHOTO"));
    if let Some(Photo { media_type, base64 }) = photo {
        let field = |name, text: &str| Element::new(ns::VCARD, name).with_text(text);
        card.push(
            Element::new(ns::VCARD, "PHOTO").with_children([field("TYPE", media_type), field("BINVAL", &base64)]),
        );
    }
    call.request(account, SetAsOwner { query: card }).await
}
