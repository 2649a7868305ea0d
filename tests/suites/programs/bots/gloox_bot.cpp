// The echo bot with gloox.

#include <gloox/client.h>
#include <gloox/connectionlistener.h>
#include <gloox/loghandler.h>
#include <gloox/message.h>
#include <gloox/messagehandler.h>
#include <gloox/mucroom.h>
#include <gloox/mucroomhandler.h>
#include <gloox/rostermanager.h>

#include <iostream>

using namespace gloox;

class Bot : ConnectionListener, LogHandler, MessageHandler, MUCRoomHandler {
public:
    Bot(const JID& jid, const std::string& password, const std::string& room)
        : client(jid, password), room(&client, JID(room + "/romeo"), this) {
        client.registerConnectionListener(this);
        client.registerMessageHandler(this);
        client.logInstance().registerLogHandler(LogLevelDebug, LogAreaAll, this);
    }

    void run() {
        client.connect();
    }

private:
    Client client;
    MUCRoom room;

    bool onTLSConnect(const CertInfo& certificate) override {
        std::cout << "protocol: " << certificate.protocol << std::endl;
        return true;
    }

    // gloox has fetched the roster and sent presence by now.
    void onConnect() override {
        for (const auto& contact : *client.rosterManager()->roster()) {
            client.send(Message(Message::Chat, JID(contact.first), "hi"));
        }
        room.join();
    }

    void onDisconnect(ConnectionError error) override {
        std::cout << "disconnected with error " << error << std::endl;
    }

    void handleMessage(const Message& message, MessageSession*) override {
        if (message.body() == "ping") {
            client.send(Message(Message::Chat, message.from(), "pong"));
        }
    }

    void handleMUCMessage(MUCRoom*, const Message& message, bool) override {
        if (message.body() == "ping") {
            room.send("pong");
        }
    }

    void handleLog(LogLevel, LogArea, const std::string& text) override {
        std::cout << text << std::endl;
    }

    // MUCRoomHandler has no defaults.
    bool handleMUCRoomCreation(MUCRoom*) override { return true; }
    void handleMUCParticipantPresence(MUCRoom*, const MUCRoomParticipant, const Presence&) override {}
    void handleMUCSubject(MUCRoom*, const std::string&, const std::string&) override {}
    void handleMUCInviteDecline(MUCRoom*, const JID&, const std::string&) override {}
    void handleMUCError(MUCRoom*, StanzaError) override {}
    void handleMUCInfo(MUCRoom*, int, const std::string&, const DataForm*) override {}
    void handleMUCItems(MUCRoom*, const Disco::ItemList&) override {}
};

int main(int argc, char** argv) {
    if (argc != 4) {
        std::cerr << "usage: gloox_bot JID PASSWORD ROOM" << std::endl;
        return 64;
    }
    Bot bot(JID(argv[1]), argv[2], argv[3]);
    bot.run();
}
