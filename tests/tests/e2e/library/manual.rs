//! Runs the code samples from the manual's page about the client library.

use vesta_client::contacts::RequestPolicy;
use vesta_client::xmpp::payload::muc::join::Join;
use vesta_tests::with_timeout;

use super::next_item;
use super::server::Server;
use crate::fixtures::write_file;

#[path = "../../../../docs/developers/client/archive.rs"]
mod archive;
#[path = "../../../../docs/developers/client/commands.rs"]
mod commands;
#[path = "../../../../docs/developers/client/contacts.rs"]
mod contacts;
#[path = "../../../../docs/developers/client/files.rs"]
mod files;
#[path = "../../../../docs/developers/client/react.rs"]
mod react;
#[path = "../../../../docs/developers/client/room.rs"]
mod room;

#[tokio::test]
async fn sample_bot_handles_more_offline_messages_than_its_subscription_buffers() {
    const OFFLINE_MESSAGE_COUNT: usize = 1_500;
    let server = Server::start_vesta("modules.offline.messages_max = 2000").await;
    let (romeo, juliet) = server.log_in_romeo_and_juliet().await;
    juliet.close().await;
    let mut reactions = romeo.stanzas(|it| it.payload.as_ref().is_some_and(|it| &*it.name == "reactions"));
    for number in 0..OFFLINE_MESSAGE_COUNT {
        romeo.chat(server.jid("juliet@"), &number.to_string()).await.unwrap();
    }
    romeo.ping(None).await.unwrap();
    let (bot, events) = vesta_client::Client::connect(server.config("juliet")).await.unwrap();
    let all_reactions = async {
        for _ in 0..OFFLINE_MESSAGE_COUNT {
            next_item(&mut reactions).await;
        }
    };
    tokio::select! {
        ended = react::react(&bot) => panic!("the bot has ended: {ended:?}"),
        () = events.discard() => panic!("the client has ended"),
        () = all_reactions => {}
    }
}

#[tokio::test]
async fn manual_examples_for_files_rooms_and_archive_work() {
    let server = Server::start_vesta("").await;
    let (romeo, juliet) = server.log_in_romeo_and_juliet().await;
    let downloads = tempfile::tempdir().unwrap();
    let letter = write_file(server.vesta_server().directory(), "letter", "Dear Romeo");
    let mut messages = romeo.messages();
    Box::pin(files::share(&juliet, romeo.account.clone(), letter.as_ref())).await.unwrap();
    let link = next_item(&mut messages).await.body.unwrap();
    assert_eq!(archive::missed_texts(&romeo, None).await.unwrap(), [link]);

    let sent = async {
        romeo.send_presence().await;
        files::send(&juliet, romeo.jid.clone(), letter.as_ref()).await.unwrap();
    };
    let both = Box::pin(async { tokio::join!(files::receive(&romeo, downloads.path()), sent) });
    assert_eq!(std::fs::read(with_timeout("the transfer", both).await.0.unwrap()).unwrap(), b"Dear Romeo");

    let address = server.jid("garden@rooms.").to_bare();
    romeo.join(&address, "Romeo", Join::default()).await.unwrap().set_options(&[]).await.unwrap();
    room::greet(&juliet, &address).await.unwrap();
    while next_item(&mut messages).await.body.as_deref() != Some("Hello") {}
}

#[tokio::test]
async fn manual_examples_for_contacts_and_commands_work() {
    let server = Server::start_vesta("").await;
    let (romeo, juliet) = server.log_in_romeo_and_juliet().await;
    juliet.contacts(RequestPolicy::Accept).await.unwrap();
    romeo.close().await;
    juliet.subscribe(&romeo.account).await.unwrap();
    juliet.ping(None).await.unwrap();
    let (bot, _events) = vesta_client::Client::connect(server.config("romeo")).await.unwrap();
    assert_eq!(with_timeout("a contact", contacts::first_online(&bot)).await.unwrap(), juliet.account.as_str());

    let serving = commands::serve(&bot, juliet.account.clone());
    let run = async { juliet.execute(bot.jid().unwrap(), "greet").await?.submit(&[("name", "Juliet")]).await };
    tokio::select! {
        () = serving => panic!("the client has ended"),
        stage = run => assert_eq!(stage.unwrap().notes, ["Hello, Juliet"]),
    }
}
