// The echo bot with QXmpp.

#include <QCoreApplication>
#include <QXmppClient.h>
#include <QXmppLogger.h>
#include <QXmppMessage.h>
#include <QXmppMucManager.h>
#include <QXmppRosterManager.h>

int main(int argc, char** argv) {
    QCoreApplication application(argc, argv);
    const QStringList arguments = application.arguments();

    QXmppClient client;
    client.logger()->setLoggingType(QXmppLogger::StdoutLogging);
    auto* rooms = new QXmppMucManager;
    client.addExtension(rooms);
    QXmppMucRoom* room = rooms->addRoom(arguments.at(3));
    room->setNickName("romeo");
    auto* roster = client.findExtension<QXmppRosterManager>();

    QObject::connect(roster, &QXmppRosterManager::rosterReceived, [&] {
        for (const QString& contact : roster->getRosterBareJids()) {
            client.sendMessage(contact, "hi");
        }
        room->join();
    });
    QObject::connect(&client, &QXmppClient::messageReceived, [&](const QXmppMessage& message) {
        if (message.body() != "ping") {
            return;
        }
        if (message.type() == QXmppMessage::GroupChat) {
            room->sendMessage("pong");
        } else {
            client.sendPacket(QXmppMessage({}, message.from(), "pong"));
        }
    });

    client.connectToServer(arguments.at(1), arguments.at(2));
    return application.exec();
}
