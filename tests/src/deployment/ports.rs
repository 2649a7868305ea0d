//! Free ports for tests that run in parallel processes.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::sync::Mutex;

use crate::network::Host;

/// The ports to allocate. They are below the ephemeral range, so that no outgoing connection takes a port between its
/// allocation and its use.
const PORT_RANGE: Range<u16> = 10_000..20_000;
const PORTS_PER_BLOCK: u16 = 50;

/// The blocks of ports that this process has reserved. Listening on a block's first port keeps other test processes out
/// of it.
struct PortReservations {
    block_guards: Vec<TcpListener>,
    unused_ports: Range<u16>,
}

impl PortReservations {
    fn next_port(&mut self) -> u16 {
        loop {
            if let Some(port) = self.unused_ports.next() {
                return port;
            }
            let bind = |first| Some((first, TcpListener::bind((Ipv4Addr::LOCALHOST, first)).ok()?));
            let (first, guard) =
                PORT_RANGE.step_by(PORTS_PER_BLOCK.into()).find_map(bind).expect("a free block of ports");
            self.block_guards.push(guard);
            self.unused_ports = first + 1..first + PORTS_PER_BLOCK;
        }
    }
}

/// An address that nobody listens on and no other test is given: on loopback, or on a host of a test network.
///
/// # Panics
/// All ports are taken.
pub fn free_address(host: Option<&Host>) -> SocketAddr {
    static PORT_RESERVATIONS: Mutex<PortReservations> =
        Mutex::new(PortReservations { block_guards: Vec::new(), unused_ports: 0..0 });
    let mut reserved = PORT_RESERVATIONS.lock().expect("no earlier allocation panicked");
    loop {
        let address = SocketAddr::from((host.map_or(Ipv4Addr::LOCALHOST, |host| host.address), reserved.next_port()));
        // A host of a virtual network belongs to one test, so its ports are free.
        if host.is_some() || TcpListener::bind(address).is_ok() {
            return address;
        }
    }
}
