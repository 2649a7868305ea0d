//! Omits the audit entries for a back end's repeated calls. A back end runs some commands as often as its users chat,
//! and each entry costs two database commits. A call is omitted only if an entry of the same hour shows that the token
//! has run the command for the same addresses (threat T77).

use serde_json::json;
use vesta_management::command::BackEndAccess;
use vesta_xmpp::hash::digest128;

use crate::command_registry::{Caller, Command, Input};

const ADDRESS_FIELDS: [&str; 5] = ["account", "to", "room", "from", "jid"];
const HOUR_MS: u64 = 3_600_000;

/// The key that a call shares with its repeats. `None` if each such call gets an entry.
pub(crate) fn key(caller: &Caller, command: &Command, input: &Input, now: u64) -> Option<u128> {
    if !caller.is_back_end || command.back_end != BackEndAccess::Chat {
        return None;
    }
    let token = caller.token.as_ref()?;
    let addresses = ADDRESS_FIELDS.map(|name| input.get(name));
    let hour = now / HOUR_MS;
    let identity = json!([token.hash, command.name, hour, addresses]).to_string();
    Some(digest128(&[identity.as_bytes()]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command_registry::ParentToken;

    #[test]
    fn only_a_back_ends_chat_commands_repeat_and_only_within_an_hour() {
        let token = Caller { token: Some(ParentToken { hash: "a".into(), expires_at: 0, depth: 1 }), ..Caller::ctl() };
        let back_end = Caller { is_back_end: true, ..token.clone() };
        let input = Input::new();
        let [list, add] = ["inbox.list", "user.add"].map(|name| crate::registry::command(name).unwrap());
        let [first, second, late] = [0, 1, HOUR_MS].map(|now| key(&back_end, list, &input, now));
        assert!(first == second && first != late);
        assert_eq!([key(&token, list, &input, 0), key(&back_end, add, &input, 0)], [None, None]);
    }
}
