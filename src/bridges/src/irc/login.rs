//! Registers the connection with the IRC server, using SASL PLAIN or a server password.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use super::line::Line;
use super::{Config, write_line};

/// The length of one part of a SASL response.
const SASL_CHUNK_BYTES: usize = 400;
const NICK_ATTEMPTS_MAX: u32 = 9;

pub(super) struct Login {
    nick: String,
    nick_attempts: u32,
    /// The SASL response, until the server has accepted it.
    sasl_response: Option<String>,
}

impl Login {
    pub(super) fn begin(config: &Config, password: Option<&str>, output: &mut Vec<u8>) -> Self {
        let sasl_response = config
            .account
            .as_ref()
            .zip(password)
            .map(|(account, password)| BASE64_STANDARD.encode(format!("\0{account}\0{password}")));
        match (&sasl_response, password) {
            (Some(_), _) => write_line(output, "CAP REQ :sasl"),
            (None, Some(password)) => write_line(output, &format!("PASS :{password}")),
            (None, None) => {}
        }
        write_line(output, &format!("NICK {}\r\nUSER vesta 0 * :XMPP bridge", config.nick));
        Self { nick: config.nick.clone(), nick_attempts: 0, sasl_response }
    }

    /// Handles one line from the server during registration. Returns the nickname once registration is complete.
    pub(super) fn on_line(&mut self, line: &Line, output: &mut Vec<u8>) -> Result<Option<String>, String> {
        match (line.command.as_str(), &self.sasl_response) {
            ("CAP", Some(_)) if line.parameter(1) == "ACK" => write_line(output, "AUTHENTICATE PLAIN"),
            ("CAP" | "001", Some(_)) => return Err("the server offers no SASL".into()),
            ("AUTHENTICATE", Some(response)) => {
                let chunks = (0..=response.len())
                    .step_by(SASL_CHUNK_BYTES)
                    .map(|at| &response[at..response.len().min(at + SASL_CHUNK_BYTES)]);
                chunks.for_each(|chunk| {
                    write_line(output, &format!("AUTHENTICATE {}", if chunk.is_empty() { "+" } else { chunk }))
                });
            }
            ("903", _) => {
                self.sasl_response = None;
                write_line(output, "CAP END");
            }
            ("433" | "437", _) if self.nick_attempts < NICK_ATTEMPTS_MAX => {
                self.nick_attempts += 1;
                write_line(output, &format!("NICK {}{}", self.nick, self.nick_attempts));
            }
            ("432" | "433" | "437" | "464" | "465" | "902" | "904" | "905" | "906", _) => {
                return Err(format!("the login is refused: {}", line.last_parameter()));
            }
            ("001", None) => return Ok(Some(line.parameter(0).to_owned())),
            _ => {}
        }
        Ok(None)
    }
}
