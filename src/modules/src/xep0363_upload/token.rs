//! The signed token in a file's URL: the file's id, its owner, and a MAC of both, in hexadecimal.
//!
//! The file's owner is masked in the token. Otherwise a download link would tell the occupants of an anonymous room who
//! has sent it.

use vesta_xmpp::Secret;
use vesta_xmpp::sasl::{Hash, scram};

/// Identifies a file by its owner (the hash of the uploader's JID), and by its id among that owner's files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FileId {
    pub(super) owner_id: u128,
    pub(super) id: u128,
}

const TOKEN_PART_DIGITS: usize = 32;

pub(super) fn format_token_part(number: u128) -> String {
    format!("{number:0TOKEN_PART_DIGITS$x}")
}

/// The inverse of `format_token_part`.
pub(super) fn parse_token_part(text: &str) -> Option<u128> {
    u128::from_str_radix(text, 16).ok().filter(|number| format_token_part(*number) == text)
}

/// Creates and verifies tokens and upload signatures with the deployment's secret.
pub(super) struct Signer(pub(super) Secret);

impl Signer {
    pub(super) fn token(&self, file: FileId) -> String {
        let masked_owner_id = file.owner_id ^ self.owner_id_mask(file.id);
        [file.id, masked_owner_id, self.mac("get", file)].map(format_token_part).concat()
    }

    /// The signature that authorizes the upload. It is not part of the download link.
    pub(super) fn signature(&self, file: FileId) -> String {
        format_token_part(self.mac("put", file))
    }

    /// The file, if the token and the optional signature are authentic.
    pub(super) fn verify(&self, token: &str, signature: Option<&str>) -> Option<FileId> {
        let (id, rest) = token.split_at_checked(TOKEN_PART_DIGITS)?;
        let (masked, mac) = rest.split_at_checked(TOKEN_PART_DIGITS)?;
        let id = parse_token_part(id)?;
        let file = FileId { owner_id: parse_token_part(masked)? ^ self.owner_id_mask(id), id };
        // Comparing integers takes constant time.
        let is_signed = signature.is_none_or(|signature| parse_token_part(signature) == Some(self.mac("put", file)));
        let is_token_authentic = parse_token_part(mac)? == self.mac("get", file);
        (is_token_authentic && is_signed).then_some(file)
    }

    /// The number that hides the owner in a file's token. It depends only on the file's id, so `verify` can compute it
    /// before it knows the owner.
    fn owner_id_mask(&self, id: u128) -> u128 {
        self.mac("mask", FileId { owner_id: 0, id })
    }

    /// HMAC-SHA-256, truncated to 128 bits.
    fn mac(&self, purpose: &str, file: FileId) -> u128 {
        let message = [purpose.as_bytes(), &file.owner_id.to_be_bytes(), &file.id.to_be_bytes()].concat();
        let mac = scram::server_signature(Hash::Sha256, &self.0, &message);
        mac.iter().take(16).fold(0, |number, byte| number << 8 | u128::from(*byte))
    }
}
