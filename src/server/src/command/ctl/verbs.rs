//! Sorts the subjects and verbs of `vesta ctl`, and gives the verbs their usual synonyms.

use std::collections::BTreeMap;

use clap::Command;

/// Words with one meaning, and the verbs that they can stand for.
struct Synonyms {
    /// Each word that is not a verb of a subject becomes an alias there.
    words: &'static [&'static str],
    /// The aliases go to the first of these verbs that the subject has.
    verbs: &'static [&'static str],
}

/// `close` is not among the words, because `user close` must not delete an account.
const SYNONYMS: [Synonyms; 9] = [
    Synonyms { words: &["add", "create", "new"], verbs: &["create", "add", "grant", "upload"] },
    Synonyms {
        words: &["remove", "delete", "del", "rm", "destroy"],
        verbs: &["delete", "remove", "close", "lift", "revoke", "reset"],
    },
    Synonyms { words: &["list", "ls"], verbs: &["list"] },
    Synonyms { words: &["show", "get", "info"], verbs: &["show", "get"] },
    Synonyms { words: &["update", "edit", "modify"], verbs: &["update", "configure"] },
    Synonyms { words: &["password", "set-password"], verbs: &["passwd"] },
    Synonyms { words: &["disable"], verbs: &["lock"] },
    Synonyms { words: &["enable"], verbs: &["unlock"] },
    Synonyms { words: &["kick"], verbs: &["close"] },
];

/// Adds the aliases and sorts the subcommands, at all levels below `command`.
pub(super) fn arrange(command: Command) -> Command {
    let mut aliases = aliases_by_verb(&command);
    command.mut_subcommands(|subcommand| {
        let own_aliases = aliases.remove(subcommand.get_name()).unwrap_or_default();
        // Clap sorts commands of the same order by name.
        arrange(subcommand.aliases(own_aliases).display_order(0))
    })
}

/// The aliases for the verbs of `subject`.
fn aliases_by_verb(subject: &Command) -> BTreeMap<&'static str, Vec<&'static str>> {
    let is_verb = |word: &str| subject.find_subcommand(word).is_some();
    let mut aliases: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for Synonyms { words, verbs } in SYNONYMS {
        let Some(verb) = verbs.iter().copied().find(|verb| is_verb(verb)) else { continue };
        let (taken, free): (Vec<&str>, Vec<&str>) = words.iter().copied().partition(|word| is_verb(word));
        // If two of the words are verbs already, an alias is ambiguous: `group rm` could be `remove` or `delete`.
        let is_ambiguous = taken.len() >= 2;
        if !is_ambiguous {
            aliases.entry(verb).or_default().extend(free);
        }
    }
    aliases
}
