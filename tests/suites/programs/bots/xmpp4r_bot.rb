# The echo bot with XMPP4R.
require "xmpp4r"
require "xmpp4r/muc"
require "xmpp4r/roster"

jid, password, room_jid = ARGV
$stdout.sync = true
Jabber.debug = true

# XMPP4R kills its parser thread before TLS, but does not wait for it. On a busy machine, that thread can still read the handshake's
# first bytes, and the login hangs.
module WaitForParser
  def stop
    super
    @parser_thread.join
  end
end
Jabber::Stream.prepend(WaitForParser)

def chat_message(recipient, text)
  Jabber::Message.new(recipient, text).set_type(:chat)
end

client = Jabber::Client.new(Jabber::JID.new(jid))
client.connect
client.auth(password)
client.add_message_callback do |message|
  client.send(chat_message(message.from, "pong")) if message.type == :chat && message.body == "ping"
end

roster = Jabber::Roster::Helper.new(client)
roster.wait_for_roster
client.send(Jabber::Presence.new)
roster.items.each_key { |contact| client.send(chat_message(contact, "hi")) }

room = Jabber::MUC::SimpleMUCClient.new(client)
room.on_message { |_time, _nickname, text| room.say("pong") if text == "ping" }
room.join("#{room_jid}/romeo")
sleep
