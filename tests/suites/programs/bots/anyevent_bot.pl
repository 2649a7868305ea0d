# The echo bot with AnyEvent::XMPP.
use strict;
use warnings;

use AnyEvent;
use AnyEvent::XMPP::Client;
use AnyEvent::XMPP::Ext::Disco;
use AnyEvent::XMPP::Ext::MUC;

my ($jid, $password, $room) = @ARGV;
$| = 1;

my $client = AnyEvent::XMPP::Client->new(debug => 1);
my $disco = AnyEvent::XMPP::Ext::Disco->new;
my $rooms = AnyEvent::XMPP::Ext::MUC->new(disco => $disco);
my $disconnected = AnyEvent->condvar;

sub answer {
    my ($message) = @_;
    return if ($message->any_body // '') ne 'ping';
    my $reply = $message->make_reply;
    $reply->add_body('pong');
    $reply->send;
}

$client->add_extension($disco);
$client->add_extension($rooms);
$client->add_account($jid, $password);
$client->reg_cb(
    session_ready => sub {
        my (undef, $account) = @_;
        for my $contact ($account->connection->get_roster->get_contacts) {
            $client->send_message('hi', $contact->jid, $jid, 'chat');
        }
        $rooms->join_room($account->connection, $room, 'romeo');
    },
    message => sub {
        my (undef, undef, $message) = @_;
        answer($message);
    },
    error => sub {
        my (undef, undef, $error) = @_;
        print $error->string, "\n";
    },
    disconnect => sub { $disconnected->send },
);
$rooms->reg_cb(
    message => sub {
        my (undef, undef, $message) = @_;
        answer($message);
    },
);
$client->start;
$disconnected->recv;
