//! Sorts the subjects and verbs of `vesta ctl`, and gives the verbs their usual synonyms.

use clap::Command;

/// Words, and the verbs that they can stand for. A word that is not one of a subject's verbs becomes an alias of the
/// first verb here that the subject has. `close` stands for nothing else, because `user close` must not delete an
/// account.
const SYNONYMS: [(&[&str], &[&str]); 9] = [
    (&["add", "create", "new"], &["create", "add", "grant", "upload"]),
    (&["remove", "delete", "del", "rm", "destroy"], &["delete", "remove", "close", "lift", "revoke", "reset"]),
    (&["list", "ls"], &["list"]),
    (&["show", "get", "info"], &["show", "get"]),
    (&["update", "edit", "modify"], &["update", "configure"]),
    (&["password", "set-password"], &["passwd"]),
    (&["disable"], &["lock"]),
    (&["enable"], &["unlock"]),
    (&["kick"], &["close"]),
];

/// Applies to all levels below `command`.
pub(super) fn arrange(command: Command) -> Command {
    let is_verb = |word: &&&str| command.find_subcommand(word).is_some();
    let mut aliases = Vec::new();
    for (words, verbs) in SYNONYMS {
        let Some(verb) = verbs.iter().find(is_verb) else { continue };
        // If two of the words are verbs already, an alias is ambiguous: `group rm` could be `remove` or `delete`.
        let is_ambiguous = words.iter().filter(is_verb).count() >= 2;
        if !is_ambiguous {
            aliases.extend(words.iter().filter(|word| !is_verb(word)).map(|word| (*verb, *word)));
        }
    }
    command.mut_subcommands(|subcommand| {
        let own = aliases.iter().filter(|(verb, _)| *verb == subcommand.get_name());
        let own = Vec::from_iter(own.map(|(_, alias)| *alias));
        // Clap sorts commands of the same order by name.
        arrange(subcommand.aliases(own).display_order(0))
    })
}
