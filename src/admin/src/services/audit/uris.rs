//! Finds the addresses within URIs, such as `xmpp:ann@example.com/pc?message` and
//! `https://example.com/?user=ann%40example.com`.

use std::ops::Range;

use percent_encoding::percent_decode_str;
use vesta_xmpp::BareJid;

use crate::support::mentions::{PSEUDONYM_PREFIX, leading_domain};

/// A word that contains one of these is a URI, or is percent-encoded.
const MARKERS: [&str; 6] = ["xmpp:", "mailto:", "sip:", "sips:", "://", "%40"];
/// The characters between the parts of a URI.
const DELIMITERS: [char; 12] = [':', '/', '?', '#', '&', ';', '=', ',', '(', ')', '[', ']'];

/// The accounts in the URIs of `text`, each with its byte range, in ascending order. The range of a full JID includes
/// the resource.
pub(super) fn find(text: &str) -> Vec<(BareJid, Range<usize>)> {
    let mut found = Vec::new();
    for word in split(text, 0..text.len(), |it| it.is_whitespace() || "\"'<>".contains(it)) {
        let lowercase = text[word.clone()].to_ascii_lowercase();
        if !MARKERS.iter().any(|marker| lowercase.contains(marker)) {
            continue;
        }
        let mut previous_end = word.start;
        for part in split(text, word.clone(), |it| DELIMITERS.contains(&it)) {
            let before = &lowercase[..part.start - word.start];
            if part.start < previous_end || before.ends_with(PSEUDONYM_PREFIX) || is_before_password(before) {
                continue;
            }
            let Some(account) = parse_part(&text[part.clone()]) else { continue };
            let is_jid = before.ends_with("xmpp:");
            previous_end = if is_jid { part.end + resource_length(&text[part.end..word.end]) } else { part.end };
            found.push((account, part.start..previous_end));
        }
    }
    found
}

/// The ranges between the separators in the range `within` of `text`.
fn split(text: &str, within: Range<usize>, is_separator: impl Fn(char) -> bool) -> Vec<Range<usize>> {
    let mut parts = Vec::new();
    let mut start = within.start;
    for (offset, separator) in text[within.clone()].match_indices(is_separator) {
        let end = within.start + offset;
        parts.push(start..end);
        start = end + separator.len();
    }
    parts.push(start..within.end);
    parts
}

/// Whether `text` ends like `https://user:`.
fn is_before_password(text: &str) -> bool {
    let Some((_, authority)) = text.rsplit_once("://") else { return false };
    authority.ends_with(':') && !authority.contains(['/', '?', '#', ','])
}

/// The account in one part of a URI. The decoded part may be a full JID, or a URI itself.
fn parse_part(part: &str) -> Option<BareJid> {
    let decoded = percent_decode_str(part).decode_utf8().ok()?;
    let (before, after) = decoded.split_once('@')?;
    let local = before.rsplit(|it: char| it.is_whitespace() || ":/<".contains(it)).next()?;
    let account = BareJid::parse(&format!("{local}@{}", leading_domain(after))).ok()?;
    account.local().is_some().then_some(account)
}

/// The length of the resource at the start of `text`, with its slash.
fn resource_length(text: &str) -> usize {
    if !text.starts_with('/') {
        return 0;
    }
    text.find(['?', '#', ',']).unwrap_or(text.len())
}

/// The byte ranges of one account in the URIs of `text`. The last comes first, so that each can be replaced in turn.
pub(super) fn ranges_of(text: &str, account: &BareJid) -> Vec<Range<usize>> {
    find(text).into_iter().rev().filter(|(found, _)| found == account).map(|(_, range)| range).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_pseudonyms_and_plain_text_name_no_account() {
        for text in ["https://app:secret@example.com/", "xmpp:erased:1@example.com", "ann@example.com", "xmpp:é%40%ff@"]
        {
            assert_eq!(find(text), [], "{text}");
        }
    }
}
