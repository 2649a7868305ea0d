//! Registers the connection with the IRC server, using SASL PLAIN or a server password.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use vesta_common::text::truncated;

use super::line::Line;
use super::{Config, write_line};

/// The length of one part of a SASL response.
const SASL_CHUNK_BYTES: usize = 400;
const NICK_ATTEMPTS_MAX: u32 = 9;
/// The nickname length that every server accepts (RFC 2812 §1.2.1). A server announces its own limit only after the
/// login.
const PORTABLE_NICK_BYTES: usize = 9;

pub(super) struct Login {
    nick: String,
    nick_attempts: u32,
    nick_bytes_max: usize,
    /// The SASL response, until the server has accepted it.
    sasl_response: Option<String>,
}

impl Login {
    /// Writes the first commands of the registration to `output`.
    pub(super) fn begin(config: &Config, password: Option<&str>, output: &mut Vec<u8>) -> Self {
        let sasl_response = match (&config.account, password) {
            (Some(account), Some(password)) => Some(BASE64_STANDARD.encode(format!("\0{account}\0{password}"))),
            _ => None,
        };
        match (&sasl_response, password) {
            (Some(_), _) => write_line(output, "CAP REQ :sasl"),
            (None, Some(password)) => write_line(output, &format!("PASS :{password}")),
            (None, None) => {}
        }
        write_line(output, &format!("NICK {}\r\nUSER vesta 0 * :XMPP bridge", config.nick));
        Self { nick: config.nick.clone(), nick_attempts: 0, nick_bytes_max: usize::MAX, sasl_response }
    }

    /// The configured nickname with the attempt's number, shortened to the known limit.
    fn current_nick(&self) -> String {
        let suffix = if self.nick_attempts == 0 { String::new() } else { self.nick_attempts.to_string() };
        format!("{}{suffix}", truncated(&self.nick, self.nick_bytes_max - suffix.len()))
    }

    /// Handles one line from the server during registration. Returns the nickname once registration is complete.
    pub(super) fn on_line(&mut self, line: &Line, output: &mut Vec<u8>) -> Result<Option<String>, String> {
        match (line.command.as_str(), &self.sasl_response) {
            ("CAP", Some(_)) if line.parameter(1) == "ACK" => write_line(output, "AUTHENTICATE PLAIN"),
            // The server has refused the capability, or has sent its welcome before SASL has succeeded.
            ("CAP" | "001", Some(_)) => return Err("the server offers no SASL".into()),
            ("AUTHENTICATE", Some(response)) => write_sasl_response(output, response),
            // SASL has succeeded.
            ("903", _) => {
                self.sasl_response = None;
                write_line(output, "CAP END");
            }
            // The nickname is in use or unavailable.
            ("433" | "437", _) if self.nick_attempts < NICK_ATTEMPTS_MAX => {
                self.try_next_nick(line.parameter(1), output)
            }
            // The nickname is invalid, perhaps only because of its length.
            ("432", _) if self.current_nick().len() > PORTABLE_NICK_BYTES => {
                self.nick_bytes_max = PORTABLE_NICK_BYTES;
                write_line(output, &format!("NICK {}", self.current_nick()));
            }
            // The nickname or the password is refused, the bridge is banned, or SASL has failed.
            ("432" | "433" | "437" | "464" | "465" | "902" | "904" | "905" | "906", _) => {
                return Err(format!("the login is refused: {}", line.last_parameter()));
            }
            // The welcome completes the registration.
            ("001", None) => return Ok(Some(line.parameter(0).to_owned())),
            _ => {}
        }
        Ok(None)
    }

    /// Asks for the nickname with the next number. `refused_nick` is the previous one, as the server has echoed it.
    fn try_next_nick(&mut self, refused_nick: &str, output: &mut Vec<u8>) {
        // Some servers cut a long nickname, which would remove the suffix.
        let was_cut = (2..self.current_nick().len()).contains(&refused_nick.len());
        if was_cut {
            self.nick_bytes_max = refused_nick.len();
        }
        self.nick_attempts += 1;
        write_line(output, &format!("NICK {}", self.current_nick()));
    }
}

/// Writes a SASL response in chunks. A short chunk ends the response, so if the last chunk is full, an empty one
/// follows, written as `+`.
fn write_sasl_response(output: &mut Vec<u8>, response: &str) {
    for start in (0..=response.len()).step_by(SASL_CHUNK_BYTES) {
        let chunk = &response[start..response.len().min(start + SASL_CHUNK_BYTES)];
        write_line(output, &format!("AUTHENTICATE {}", if chunk.is_empty() { "+" } else { chunk }));
    }
}
