//! Gives accounts and rooms new names during an import.
//!
//! - `map`: the file that `--rename-map` names
//! - `plan`: a first pass over the input, which finds the affected addresses and refuses a map that would merge two of
//!   them
//! - `references`: addresses in text and XML

mod map;
mod plan;
mod references;

use vesta_xmpp::jid::{JidError, Part, prepare_local};
use vesta_xmpp::{BareJid, Jid};

pub use self::map::RenameMap;
pub(crate) use self::plan::Renames;
use crate::Notice;

/// The address of an account or room. For a refused name, the error has the character and the remedy.
pub(crate) fn address(name: &str, domain: &str) -> Result<BareJid, Notice> {
    Jid::from_parts(Some(name), domain, None).map(|jid| jid.to_bare()).map_err(|error| match error {
        JidError::Forbidden(Part::Local) | JidError::TooLong(Part::Local) => {
            let cause = describe_refusal(name, &error);
            notice!("import-name-invalid", "invalid address: {cause}; give it a new name with --rename-map", cause)
        }
        cause => notice!("import-address-invalid", "invalid address: {cause}", cause),
    })
}

/// The error's text, with the first character of `name` that an address may not contain.
fn describe_refusal(name: &str, error: &JidError) -> String {
    // Marks and Arabic digits are valid only after a letter of their writing direction. A character is therefore tried
    // after a Latin and after an Arabic letter.
    let is_refused = |it: &char| ['a', 'ا'].iter().all(|letter| prepare_local(&format!("{letter}{it}")).is_err());
    match name.chars().find(is_refused) {
        Some(character) => format!("{error}: {character:?} (U+{:04X})", u32::from(character)),
        None => error.to_string(),
    }
}
