//! Answers calls, one at a time, and echoes their audio: `call LOCAL_IP`. Callers must be able to reach that address.

mod common;

use std::net::IpAddr;

use str0m::change::SdpOffer;
use str0m::net::{Protocol, Receive};
use str0m::{Candidate, Event, IceConnectionState, Input, Output, Rtc};
use tokio::net::UdpSocket;
use tokio::time::{Instant, sleep_until};
use vesta_client::Client;
use vesta_client::calls::{Call, CallEvent, Incoming};

#[tokio::main]
async fn main() -> common::Result<()> {
    let ip = common::argument(1, "LOCAL_IP")?.parse()?;
    let (client, events) = Client::connect(common::config()?).await?;
    let mut calls = client.incoming_calls();
    client.set_available().await?;
    println!("waiting for calls");
    let answer = async {
        while let Some(incoming) = calls.next().await {
            match incoming {
                Incoming::Proposed(proposal) => proposal.proceed().await?,
                Incoming::Offered(call, offer) => {
                    let outcome = Box::pin(answer_and_echo_media(call, &offer, ip)).await;
                    println!("the call has ended: {}", outcome.unwrap_or_else(|error| error.to_string()));
                }
                _ => {}
            }
        }
        Ok(())
    };
    tokio::select! {
        outcome = answer => outcome,
        () = events.discard() => Ok(()),
    }
}

/// Answers the call and echoes its media. Returns the reason why the call ended.
async fn answer_and_echo_media(mut call: Call, offer: &str, ip: IpAddr) -> common::Result<String> {
    let socket = UdpSocket::bind((ip, 0)).await?;
    let mut rtc = Rtc::new(Instant::now().into_std());
    let mut packet = vec![0; 2000];
    rtc.add_local_candidate(Candidate::host(socket.local_addr()?, "udp")?);
    let answer = rtc.sdp_api().accept_offer(SdpOffer::from_sdp_string(offer)?)?;
    call.answer(&answer.to_sdp_string()).await?;
    loop {
        match rtc.poll_output()? {
            Output::Transmit(transmit) => {
                // Some of the caller's addresses may be unreachable, so a failed send is not fatal.
                if let Err(error) = socket.send_to(&transmit.contents, transmit.destination).await {
                    eprintln!("{}: {error}", transmit.destination);
                }
            }
            Output::Event(Event::MediaData(media)) => {
                if let Some(writer) = rtc.writer(media.mid) {
                    writer.write(media.pt, media.network_time, media.time, media.data)?;
                }
            }
            Output::Event(Event::IceConnectionStateChange(IceConnectionState::Disconnected)) => {
                return Ok("no media".into());
            }
            Output::Event(_) => {}
            // `rtc` has no more output. Wait for its next input: the deadline, a packet or the peer's signalling.
            Output::Timeout(deadline) => tokio::select! {
                () = sleep_until(deadline.into()) => rtc.handle_input(Input::Timeout(Instant::now().into_std()))?,
                received = socket.recv_from(&mut packet) => {
                    let (length, source) = received?;
                    if let Ok(datagram) = Receive::new(Protocol::Udp, source, socket.local_addr()?, &packet[..length]) {
                        rtc.handle_input(Input::Receive(Instant::now().into_std(), datagram))?;
                    }
                }
                event = call.next() => match event? {
                    CallEvent::Candidate { candidate, .. } => {
                        if let Ok(candidate) = Candidate::from_sdp_string(&candidate) {
                            rtc.add_remote_candidate(candidate);
                        }
                    }
                    CallEvent::Ended(reason) => return Ok(reason),
                    _ => {}
                },
            },
        }
    }
}
