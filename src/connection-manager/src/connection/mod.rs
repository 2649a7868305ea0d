//! A client connection, from accept to close. One task negotiates the stream and then hands it to a smaller task.
//!
//! | file | subject |
//! |---|---|
//! | [`session_start`] | throttles a new session's first requests |
//! | [`transport`] | TCP, TLS, WebSocket or a pipe |
//! | [`websocket`] | RFC 7395 frames, as a byte stream |
//! | [`negotiate`] | the stream until a resource is bound, with all the memory-intensive state |
//! | [`whitespace`] | whitespace between negotiation steps |
//! | [`established`] | the stream after binding, kept small because most sessions are idle most of the time |
//! | [`input`], [`output`] | the read and write halves of an established stream |
//! | [`close`] | graceful close |

mod close;
mod established;
pub(crate) mod input;
mod negotiate;
mod output;
mod read_ahead;
mod session_start;
mod transport;
mod websocket;
mod whitespace;

use std::sync::Arc;

use crate::admission::limits::AdmittedConnection;
use crate::state::ManagerState;
use negotiate::Negotiation;
pub(crate) use transport::{Encryption, Transport};
pub(crate) use websocket::WebSocket;

impl ManagerState {
    /// Spawns the task that serves an admitted connection.
    pub(crate) fn serve(self: &Arc<Self>, transport: Transport, admitted: AdmittedConnection, encryption: Encryption) {
        let shared = self.clone();
        self.connection_tasks.spawn(async move {
            let negotiation = Negotiation::new(shared.clone(), transport, admitted);
            if let Some(established) = Box::pin(negotiation.run(encryption)).await {
                // Spawn a new task, because a task's allocation stays as large as its largest state.
                shared.connection_tasks.spawn(established.run());
            }
        });
    }
}
