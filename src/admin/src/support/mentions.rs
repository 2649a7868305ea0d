//! Finds an account's address in free text, in every spelling that RFC 7622 maps to it.

use std::ops::Range;

use vesta_xmpp::BareJid;

/// The prefix of an erased account's pseudonym. It cannot collide with an account, because a localpart has no colon.
pub(crate) const PSEUDONYM_PREFIX: &str = "erased:";
/// The longest localpart to search for. RFC 7622 §3.3 allows 1023 bytes, and a full-width spelling takes three times as
/// many.
const LOCALPART_BYTES_MAX: usize = 3 * 1023;
/// Punctuation that may precede an address, and is also valid within a localpart.
const LEADING_PUNCTUATION: [char; 8] = [',', ';', '=', '(', '[', '{', '\\', '`'];

/// Returns the byte ranges at which the account's bare JID occurs in `text`, in ascending order.
pub(crate) fn find(text: &str, account: &BareJid) -> Vec<Range<usize>> {
    let mut found: Vec<Range<usize>> = Vec::new();
    for (at, _) in text.match_indices('@') {
        let domain = leading_domain(&text[at + 1..]);
        if !BareJid::parse(domain).is_ok_and(|domain| domain.as_str() == account.domain()) {
            continue;
        }
        let end = at + 1 + domain.len();
        // The first start that gives the account counts, unless it overlaps the previous match or continues a
        // pseudonym.
        let previous_end = found.last().map_or(0, |last| last.end);
        let earliest = previous_end.max(at.saturating_sub(LOCALPART_BYTES_MAX));
        let start = localpart_starts(&text[..at])
            .filter(|start| *start >= earliest && !text[..*start].ends_with(PSEUDONYM_PREFIX))
            .find(|start| BareJid::parse(&text[*start..end]).is_ok_and(|jid| jid == *account));
        if let Some(start) = start {
            found.push(start..end);
        }
    }
    found
}

/// The domain at the start of `text`, without a full stop that follows it.
pub(crate) fn leading_domain(text: &str) -> &str {
    let is_in_domain = |it: char| it.is_alphanumeric() || matches!(it, '.' | '-' | '_');
    text.split(|it| !is_in_domain(it)).next().unwrap_or_default().trim_end_matches('.')
}

/// The offsets at which a localpart that ends with `text` may begin, in ascending order: at the start of the last
/// word, or after one of that word's punctuation marks.
fn localpart_starts(text: &str) -> impl Iterator<Item = usize> {
    let is_outside_localpart = |it: char| it.is_whitespace() || "\"&'/:<>@".contains(it);
    let word = text.rsplit(is_outside_localpart).next().unwrap_or_default();
    let word_start = text.len() - word.len();
    let after_punctuation = word.match_indices(LEADING_PUNCTUATION).map(move |(offset, _)| word_start + offset + 1);
    std::iter::once(word_start).chain(after_punctuation)
}

/// Whether `text` contains the account's bare JID.
pub(crate) fn contains(text: &str, account: &BareJid) -> bool {
    !find(text, account).is_empty()
}

/// Replaces the account's bare JID in `text`.
pub(crate) fn replace(text: &mut String, account: &BareJid, replacement: &str) {
    // Replace from the end, so that the earlier ranges stay valid.
    for range in find(text, account).into_iter().rev() {
        text.replace_range(range, replacement);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_addresses_are_replaced() {
        let account = BareJid::parse("ann@example.com").unwrap();
        for (text, expected) in [
            ("Ann@Example.COM.", "X."),
            ("(ａnn@example.com),admin=ann@example.com/pc", "(X),admin=X/pc"),
            ("joann@example.com jo.ann@example.com", "joann@example.com jo.ann@example.com"),
            ("ann@example.com.au ann@example.community", "ann@example.com.au ann@example.community"),
            ("erased:ann@example.com @ é@é", "erased:ann@example.com @ é@é"),
        ] {
            let mut text = text.to_owned();
            replace(&mut text, &account, "X");
            assert_eq!(text, expected);
        }
    }
}
