//! Free ports for tests that run in parallel processes.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::sync::Mutex;

use crate::network::Host;

/// The ports to allocate. They are below the ephemeral range, so that no outgoing connection takes a port between its allocation and its
/// use.
const PORTS: Range<u16> = 10_000..20_000;
const BLOCK_SIZE: u16 = 50;

/// The blocks of ports that this process has reserved. Listening on a block's first port keeps other test processes out of it.
struct Reservations {
    guards: Vec<TcpListener>,
    unused: Range<u16>,
}

impl Reservations {
    fn next_port(&mut self) -> u16 {
        loop {
            if let Some(port) = self.unused.next() {
                return port;
            }
            let bind = |first| Some((first, TcpListener::bind((Ipv4Addr::LOCALHOST, first)).ok()?));
            let (first, guard) = PORTS.step_by(BLOCK_SIZE.into()).find_map(bind).expect("a free block of ports");
            self.guards.push(guard);
            self.unused = first + 1..first + BLOCK_SIZE;
        }
    }
}

/// An address that nobody listens on and no other test is given: on loopback, or on a host of a test network.
///
/// # Panics
/// All ports are taken.
pub fn free_address(host: Option<&Host>) -> SocketAddr {
    static RESERVED: Mutex<Reservations> = Mutex::new(Reservations { guards: Vec::new(), unused: 0..0 });
    let mut reserved = RESERVED.lock().expect("no earlier allocation panicked");
    loop {
        let address = SocketAddr::from((host.map_or(Ipv4Addr::LOCALHOST, |host| host.address), reserved.next_port()));
        // A host belongs to one test, so its ports are free.
        if host.is_some() || TcpListener::bind(address).is_ok() {
            return address;
        }
    }
}
