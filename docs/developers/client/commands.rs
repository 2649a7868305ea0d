use vesta_client::Client;
use vesta_client::commands::{Completion, Execution, Field, Form, FormKind, ServedCommand};
use vesta_client::xmpp::{BareJid, Jid, StanzaError};

async fn greet(mut execution: Execution) -> Result<Completion, StanzaError> {
    let mut form = Form::new(FormKind::Form);
    form.fields.push(Field { required: true, ..Field::new("name", [""]) });
    let submission = execution.ask(form).await?;
    Ok(Completion::note(format!("Hello, {}", submission.value("name").unwrap_or_default())))
}

/// Offers the command to one account. Poll the result beside the rest of the program.
pub fn serve(client: &Client, owner: BareJid) -> impl Future<Output = ()> {
    let is_allowed = move |requester: &Jid| requester.to_bare() == owner;
    client.serve_commands(vec![ServedCommand::new("greet", "Greet", is_allowed, greet)])
}
