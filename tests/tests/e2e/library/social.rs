//! Tests the client library's live roster, occupants, invitations, served commands and client state.

use vesta_client::commands::{Action, Completion, Execution, Field, Form, FormKind, ServedCommand, Status};
use vesta_client::contacts::{ContactEvent, RequestPolicy};
use vesta_client::stanza::Show;
use vesta_client::xmpp::payload::muc::join::Join;
use vesta_client::xmpp::stanza_error::Condition;
use vesta_client::xmpp::{Jid, StanzaError};
use vesta_client::{Error, InvitationEvent, account, stanza};
use vesta_tests::poll_until;

use super::apis::{CheckResult, is_refused, next_chat};
use super::next_item;
use super::server::{Server, User};

pub async fn check_social_features(server: &Server) {
    let mut users = Vec::new();
    for name in ["mercutio", "benvolio"] {
        account::register(&server.config(name)).await.expect("the registration");
        users.push(User::new_online(server.config(name)).await);
    }
    let [mercutio, benvolio] = &users[..] else { unreachable!() };
    check_contacts(mercutio, benvolio).await.expect("contacts");
    check_invitations_and_occupants(server, mercutio, benvolio).await.expect("rooms");
    check_served_commands(mercutio, benvolio).await.expect("commands");
}

async fn wait_until(description: &str, condition: impl Fn() -> bool) {
    poll_until(description, async || condition().then_some(())).await;
}

async fn check_contacts(mercutio: &User, benvolio: &User) -> CheckResult {
    let contacts = mercutio.contacts(RequestPolicy::Ask).await?;
    let mut changes = contacts.changes();
    let benvolios_contacts = benvolio.contacts(RequestPolicy::AcceptAndSubscribe).await?;
    mercutio.subscribe(&benvolio.account).await?;
    while next_item(&mut changes).await != ContactEvent::Request(benvolio.account.clone()) {}
    mercutio.approve_subscription(&benvolio.account).await?;
    wait_until("presence", || benvolios_contacts.get(&mercutio.account).is_some_and(|it| it.is_online())).await;

    // A message ends a server's delay of presence for an inactive client.
    let mut messages = mercutio.new_messages();
    mercutio.set_active(false).await?;
    mercutio.ping(None).await?;
    benvolio.send(stanza::available(Some(Show::Away), Some("Out"), 0)).await?;
    benvolio.chat(mercutio.jid.clone(), "Wake up").await?;
    next_chat(&mut messages).await;
    mercutio.set_active(true).await?;
    let show = || contacts.get(&benvolio.account)?.presence()?.show;
    wait_until("the changed presence", || show() == Some(Show::Away)).await;

    mercutio.remove_contact(&benvolio.account).await?;
    while next_item(&mut changes).await != ContactEvent::Removed(benvolio.account.clone()) {}
    assert_eq!(contacts.all(), []);
    Ok(())
}

async fn check_invitations_and_occupants(server: &Server, mercutio: &User, benvolio: &User) -> CheckResult {
    let room = mercutio.join(&server.jid("feast@rooms.").to_bare(), "Mercutio", Join::default()).await?;
    room.set_options(&[("muc#roomconfig_whois", "anyone")]).await?;
    let mut answers = mercutio.invitations();
    let mut invitations = benvolio.invitations();

    room.invite(benvolio.account.clone(), Some("Come")).await?;
    let InvitationEvent::Received(invitation) = next_item(&mut invitations).await else { panic!("no invitation") };
    assert_eq!((invitation.reason.as_deref(), invitation.is_direct), (Some("Come"), false));
    invitation.decline(Some("Tired")).await?;
    let answer = next_item(&mut answers).await;
    assert!(matches!(&answer, InvitationEvent::Declined { reason: Some(it), .. } if it == "Tired"), "{answer:?}");

    room.invite_directly(benvolio.account.clone(), None, None).await?;
    let InvitationEvent::Received(invitation) = next_item(&mut invitations).await else { panic!("no invitation") };
    assert!(invitation.is_direct);
    let joined = invitation.accept("Ben").await?;
    let nicks = |room: &vesta_client::Room| Vec::from_iter(room.occupants().into_iter().map(|it| it.nick));
    assert_eq!(nicks(&joined), ["Ben", "Mercutio"]);

    assert!(is_refused(joined.change_nick("Mercutio").await, Condition::Conflict));
    joined.change_nick("Benvolio").await?;
    assert_eq!(joined.nick().as_deref(), Some("Benvolio"));
    joined.set_presence(Some(Show::Away), Some("Dancing")).await?;
    let is_dancing = |it: &vesta_client::Occupant| String::from_utf8_lossy(&it.presence.content).contains("Dancing");
    wait_until("the room presence", || room.occupants().iter().any(is_dancing)).await;
    assert_eq!(nicks(&room), ["Benvolio", "Mercutio"]);

    joined.leave().await?;
    wait_until("the departure", || nicks(&room) == ["Mercutio"] && joined.nick().is_none()).await;
    Ok(())
}

async fn greet(mut execution: Execution) -> Result<Completion, StanzaError> {
    let mut form = Form::new(FormKind::Form);
    form.fields.push(Field { required: true, ..Field::new("name", Vec::<String>::new()) });
    let submission = execution.ask(form).await?;
    Ok(Completion::note(format!("Hello, {}", submission.value("name").unwrap_or_default())))
}

async fn check_served_commands(mercutio: &User, benvolio: &User) -> CheckResult {
    let friend = mercutio.account.clone();
    let serving = benvolio.serve_commands(vec![
        ServedCommand::new("greet", "Greet", move |requester: &Jid| requester.to_bare() == friend, greet),
        ServedCommand::new("secret", "Secret", |_requester: &Jid| false, greet),
    ]);
    let run = async {
        let listed = mercutio.commands(benvolio.jid.clone()).await?;
        assert_eq!(Vec::from_iter(listed.iter().map(|item| item.node.as_deref())), [Some("greet")]);
        assert!(is_refused(mercutio.execute(benvolio.jid.clone(), "secret").await, Condition::Forbidden));
        assert!(is_refused(mercutio.execute(benvolio.jid.clone(), "other").await, Condition::ItemNotFound));

        let stage = mercutio.execute(benvolio.jid.clone(), "greet").await?;
        let empty = Some(Form::new(FormKind::Submit));
        assert!(is_refused(stage.send_action(Action::Complete, empty).await, Condition::BadRequest));
        assert_eq!(stage.submit(&[("name", "Mab")]).await?.notes, ["Hello, Mab"]);
        assert!(is_refused(stage.submit(&[("name", "Mab")]).await, Condition::BadRequest));

        let canceled_form = Form::new(FormKind::Cancel).with(Field::new("name", ["Mab"]));
        for (action, form) in [(Action::Cancel, None), (Action::Complete, Some(canceled_form))] {
            let stage = mercutio.execute(benvolio.jid.clone(), "greet").await?;
            assert_eq!(stage.send_action(action, form).await?.command.status, Some(Status::Canceled));
        }
        Ok(())
    };
    tokio::select! {
        () = serving => Err(Error::Closed),
        outcome = run => outcome,
    }
}
