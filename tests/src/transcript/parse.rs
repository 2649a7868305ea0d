//! Parses a transcript's text into steps.

use vesta_xmpp::{Element, ns};

use crate::deployment::DOMAIN;

/// A parsed transcript.
#[derive(Debug)]
pub struct Transcript {
    /// The file name without its extension.
    pub name: String,
    /// The tested behaviour and the section that specifies it.
    pub title: String,
    /// The transcript's own virtual host.
    pub host: String,
    pub(super) actors: Vec<Actor>,
    pub(super) steps: Vec<Step>,
}

/// A client in a transcript.
#[derive(Debug)]
pub(super) struct Actor {
    pub name: String,
    /// A full JID.
    pub address: String,
}

/// One step of a transcript: an actor's action or expectation.
#[derive(Debug)]
pub(super) struct Step {
    /// The step's line number in the file.
    pub line: usize,
    /// The actor's index.
    pub actor: usize,
    pub action: Action,
}

/// The action or expectation of a step.
#[derive(Debug)]
pub(super) enum Action {
    Connect,
    OpenStream,
    RestartStream,
    StartTls,
    LogIn,
    ComeOnline,
    RequestRoster,
    Send(String),
    Receive(Vec<Element>, MatchMode),
    ReceiveNothing,
    ReceiveHeader,
    ReceiveStreamEnd,
    CloseStream,
    DropConnection,
    /// The actor is subscribed to `other`, and vice versa if `mutual`.
    Subscribe {
        contact_actor: usize,
        mutual: bool,
    },
}

/// How received elements are compared with the expected ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MatchMode {
    Exact,
    AnyOrder,
    AtLeast,
}

impl Transcript {
    /// Parses a transcript.
    ///
    /// # Errors
    /// A message that describes the error and gives its line.
    pub fn parse(name: &str, text: &str) -> Result<Self, String> {
        let host = format!("{}.{DOMAIN}", name.replace('_', "-"));
        let text = text.replace(DOMAIN, &host);
        let mut lines = text.lines().enumerate().map(|(index, line)| (index + 1, line)).peekable();
        let title = lines.next().and_then(|(_, line)| line.strip_prefix("# "));
        let title = title.ok_or("the first line must be `# tested behaviour, and its section`")?.to_owned();
        let mut transcript = Self { name: name.into(), title, host, actors: Vec::new(), steps: Vec::new() };
        while let Some((line, sentence)) = lines.next() {
            if sentence.trim().is_empty() || sentence.starts_with('#') {
                continue;
            }
            let mut block = Vec::new();
            while let Some((_, xml)) = lines.next_if(|(_, line)| line.starts_with(' ')) {
                block.push(xml.trim());
            }
            transcript.parse_sentence(line, sentence, &block).map_err(|error| format!("line {line}: {error}"))?;
        }
        Ok(transcript)
    }

    fn parse_sentence(&mut self, line: usize, sentence: &str, block: &[&str]) -> Result<(), String> {
        let (subject, rest) = sentence.split_once(' ').ok_or("expected an actor and an action")?;
        if let Some(name) = subject.strip_suffix(':') {
            self.actors.push(Actor { name: name.into(), address: rest.trim().into() });
            return Ok(());
        }
        let actor = self.actor_index(subject)?;
        let action = match (rest, block) {
            ("sends:", [_, ..]) => Action::Send(block.concat()),
            ("receives:", [_, ..]) => Action::Receive(parse_elements(block)?, MatchMode::Exact),
            ("receives, in any order:", [_, ..]) => Action::Receive(parse_elements(block)?, MatchMode::AnyOrder),
            ("receives at least:", [_, ..]) => Action::Receive(parse_elements(block)?, MatchMode::AtLeast),
            (_, []) => self.parse_simple_action(rest)?,
            _ => return Err(format!("{sentence:?} takes no indented block")),
        };
        self.steps.push(Step { line, actor, action });
        Ok(())
    }

    fn parse_simple_action(&self, predicate: &str) -> Result<Action, String> {
        let subscribe = |name: &str, mutual| Ok(Action::Subscribe { contact_actor: self.actor_index(name)?, mutual });
        match predicate {
            "connects." => Ok(Action::Connect),
            "opens a stream." => Ok(Action::OpenStream),
            "restarts the stream." => Ok(Action::RestartStream),
            "asks for the roster." => Ok(Action::RequestRoster),
            "secures the connection." => Ok(Action::StartTls),
            "logs in." => Ok(Action::LogIn),
            "comes online." => Ok(Action::ComeOnline),
            "receives nothing." => Ok(Action::ReceiveNothing),
            "receives the header of a stream." => Ok(Action::ReceiveHeader),
            "receives the end of the stream." => Ok(Action::ReceiveStreamEnd),
            "leaves." => Ok(Action::CloseStream),
            "vanishes." => Ok(Action::DropConnection),
            other => {
                let between = |before, after| other.strip_prefix(before).and_then(|rest| rest.strip_suffix(after));
                if let Some(name) = between("and ", " are contacts.") {
                    subscribe(name, true)
                } else if let Some(name) = between("is subscribed to ", ".") {
                    subscribe(name, false)
                } else {
                    Err(format!("unknown action {predicate:?}"))
                }
            }
        }
    }

    fn actor_index(&self, name: &str) -> Result<usize, String> {
        self.actors.iter().position(|actor| actor.name == name).ok_or_else(|| format!("unknown actor {name}"))
    }

    /// The accounts that must exist, as bare JIDs, each once.
    pub fn accounts(&self) -> Vec<&str> {
        let bare = |actor: &Actor| actor.address.split('/').next().map(str::len).unwrap_or_default();
        let mut accounts: Vec<_> = self.actors.iter().map(|actor| &actor.address[..bare(actor)]).collect();
        accounts.sort_unstable();
        accounts.dedup();
        accounts
    }
}

/// Parses a block of XML as the children of a client's stream.
fn parse_elements(block: &[&str]) -> Result<Vec<Element>, String> {
    let stream = format!(
        "<stream:stream xmlns='{}' xmlns:stream='{}'>{}</stream:stream>",
        ns::CLIENT,
        ns::STREAM,
        block.join("\n")
    );
    let stream = Element::parse(stream.as_bytes()).map_err(|error| format!("{error:?}"))?;
    Ok(stream.children().cloned().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALID_TRANSCRIPT: &str =
        "# RFC 0 §1: something\nRomeo: romeo@vesta.example/a\n\nRomeo logs in.\nRomeo sends:\n  <a/>\n  <b/>\n";

    #[test]
    fn a_transcript_has_a_title_actors_and_steps() {
        let transcript = Transcript::parse("rfc0_1", VALID_TRANSCRIPT).expect("the transcript parses");
        assert_eq!(transcript.title, "RFC 0 §1: something");
        assert_eq!(transcript.accounts(), ["romeo@rfc0-1.vesta.example"]);
        assert!(matches!(transcript.steps[0].action, Action::LogIn));
        assert!(matches!(&transcript.steps[1].action, Action::Send(xml) if xml == "<a/><b/>"));
    }

    #[test]
    fn parse_errors_report_the_line_number() {
        for (text, error) in [
            ("Romeo: a@b/c", "the first line must be"),
            ("# t\nRomeo: a@b/c\nJuliet logs in.", "line 3: unknown actor Juliet"),
            ("# t\nRomeo: a@b/c\nRomeo sulks.", "line 3: unknown action \"sulks.\""),
            ("# t\nRomeo: a@b/c\nRomeo receives:\n  <a>", "line 3: "),
        ] {
            let message = Transcript::parse("t", text).expect_err("the transcript is invalid");
            assert!(message.starts_with(error), "{message}");
        }
    }
}
