//! Running and serving ad-hoc commands (XEP-0050), and filling in data forms (XEP-0004).

mod serving;

pub use vesta_xmpp::payload::command::{Action, Command, Status};
pub use vesta_xmpp::payload::data_form::{Field, FieldKind, Form, FormKind};
use vesta_xmpp::{Element, Jid, ns};

pub use self::serving::{Completion, Execution, ServedCommand};
use crate::disco::Item;
use crate::{Client, Error};

/// Builds a form's submission from `answers`, with defaults for the other fields. Repeat a name to give its field
/// several values.
///
/// # Errors
/// The form has no field with one of the names, or a required field has no value.
pub fn fill_form(form: &Form, answers: &[(&str, &str)]) -> Result<Form, Error> {
    if let Some((name, _)) = answers.iter().find(|(name, _)| form.field(name).is_none()) {
        return Err(Error::Malformed(format!("the form has no field {name:?}")));
    }
    let mut submission = Form::new(FormKind::Submit);
    for field in form.fields.iter().filter(|it| it.kind != Some(FieldKind::Fixed)) {
        let Some(name) = field.name.as_deref() else { continue };
        let given: Vec<_> =
            answers.iter().filter(|(other, _)| *other == name).map(|(_, value)| value.to_string()).collect();
        let values = if given.is_empty() { field.values.clone() } else { given };
        if !values.is_empty() {
            submission.fields.push(Field { kind: field.kind, ..Field::new(name, values) });
        } else if field.required {
            return Err(Error::Malformed(format!("the form's field {name:?} is required")));
        }
    }
    Ok(submission)
}

/// One stage of a running command.
pub struct Stage {
    /// The status, and the form to fill in or the result.
    pub command: Command,
    /// The notes for the user.
    pub notes: Vec<String>,
    client: Client,
    responder: Jid,
}

impl Client {
    /// The commands that an entity offers to this account.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub async fn commands(&self, responder: impl Into<Jid>) -> Result<Vec<Item>, Error> {
        self.items(responder, Some(ns::COMMANDS)).await
    }

    /// Starts a command.
    ///
    /// # Errors
    /// As [`Client::set`].
    pub async fn execute(&self, responder: impl Into<Jid>, node: &str) -> Result<Stage, Error> {
        let command = Command { node: node.into(), action: Some(Action::Execute), ..Command::default() };
        self.run_stage(responder.into(), command).await
    }

    /// Sends one step of a command, and returns the stage with which the responder answers.
    async fn run_stage(&self, responder: Jid, command: Command) -> Result<Stage, Error> {
        let answer = self
            .set(Some(responder.clone()), &command.to_element())
            .await?
            .ok_or_else(|| Error::Malformed("the result is empty".into()))?;
        let notes = answer.children().filter(|it| it.is(ns::COMMANDS, "note")).map(Element::text).collect();
        Ok(Stage { command: Command::parse(&answer)?, notes, client: self.clone(), responder })
    }
}

impl Stage {
    /// Fills in the form and continues with the stage's default action.
    ///
    /// # Errors
    /// As [`fill_form`] and [`Client::set`].
    pub async fn submit(&self, answers: &[(&str, &str)]) -> Result<Stage, Error> {
        let submission = match &self.command.form {
            Some(form) => Some(fill_form(form, answers)?),
            None => None,
        };
        self.send_action(Action::Execute, submission).await
    }

    /// Continues the command with any action, such as [`Action::Previous`] or [`Action::Cancel`].
    ///
    /// # Errors
    /// As [`Client::set`].
    pub async fn send_action(&self, action: Action, form: Option<Form>) -> Result<Stage, Error> {
        let command = Command { action: Some(action), status: None, form, ..self.command.clone() };
        self.client.run_stage(self.responder.clone(), command).await
    }
}

/// The former name of [`fill_form`].
#[deprecated(note = "renamed to `fill_form`")]
pub use fill_form as fill;
