//! Truncates, drops and delays the traffic between a node and its store.

use crate::Fallible;
use leasehold_services::{Connection, Tap, TcpProxy};
use parking_lot::{Condvar, Mutex};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// The longest anything is held back, in case nobody lets it go.
const HOLD_MAX: Duration = Duration::from_secs(20);

/// The proxy's treatment of traffic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// Nothing happens to it.
    #[default]
    Pass,
    /// The next request of a connection is cut in two: the server gets the
    /// first half and then the end.
    Tear,
    /// The server gets requests, and the next answer of a connection is its
    /// end.
    Swallow,
    /// Requests of the connections there are wait until the mode changes, and
    /// are delivered then, whether or not anybody still waits for an answer.
    /// Connections made meanwhile pass.
    Hold,
}

/// Counts of the faults injected so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Done {
    /// Requests torn.
    pub torn: u64,
    /// Answers swallowed.
    pub swallowed: u64,
    /// Requests delivered after their sender had given up.
    pub late: u64,
}

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
    torn: AtomicU64,
    swallowed: AtomicU64,
    late: AtomicU64,
    /// The requests that have met a hold.
    held: AtomicU64,
}

#[derive(Debug, Default)]
struct State {
    mode: Mode,
    /// Connections made so far.
    made: u64,
    /// Those with a greater number are not held.
    held_up_to: u64,
}

impl Shared {
    fn mode(&self, connection: u64) -> Mode {
        let state = self.state.lock();
        if state.mode == Mode::Hold && connection > state.held_up_to { Mode::Pass } else { state.mode }
    }

    fn wait_while_held(&self) {
        self.held.fetch_add(1, Relaxed);
        let mut state = self.state.lock();
        let held = |state: &mut State| state.mode == Mode::Hold;
        // Whoever waited too long goes on as if it had been let go.
        self.changed.wait_while_for(&mut state, held, HOLD_MAX);
    }
}

/// A proxy to a port of this machine. It ends with this value.
#[derive(Debug)]
pub struct Proxy {
    tcp: TcpProxy,
    shared: Arc<Shared>,
}

impl Proxy {
    /// Listens on a port of the system's choice.
    ///
    /// # Errors
    ///
    /// Fails on an operating system error.
    pub fn to(target: u16) -> Fallible<Self> {
        let shared = Arc::<Shared>::default();
        let accepting = Arc::clone(&shared);
        let tcp = TcpProxy::tapped(target, move || {
            let mut state = accepting.state.lock();
            state.made += 1;
            Some(Faults { shared: Arc::clone(&accepting), number: state.made, was_held: AtomicBool::new(false) })
        })?;
        Ok(Self { tcp, shared })
    }

    /// Returns the port that the proxy listens on.
    pub fn port(&self) -> u16 {
        self.tcp.address().port()
    }

    /// Changes what becomes of what goes through.
    pub fn set(&self, mode: Mode) {
        let mut state = self.shared.state.lock();
        state.mode = mode;
        state.held_up_to = state.made;
        drop(state);
        self.shared.changed.notify_all();
    }

    /// See [`TcpProxy::redirect`].
    pub fn redirect(&self, target: u16) {
        self.tcp.redirect(target);
    }

    /// Ends every connection at once, on both sides.
    pub fn cut(&self) {
        self.tcp.cut();
    }

    /// Returns the counts of the faults injected so far.
    pub fn done(&self) -> Done {
        let Shared { torn, swallowed, late, .. } = &*self.shared;
        Done { torn: torn.load(Relaxed), swallowed: swallowed.load(Relaxed), late: late.load(Relaxed) }
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        // The cut comes first, so that no held request is delivered.
        self.cut();
        self.set(Mode::Pass);
    }
}

/// Applies the mode to one connection.
struct Faults {
    shared: Arc<Shared>,
    number: u64,
    /// True if its latest request has met a hold.
    was_held: AtomicBool,
}

impl Tap for Faults {
    fn request(&self, connection: &Connection, bytes: &[u8]) -> io::Result<()> {
        let mode = self.shared.mode(self.number);
        self.was_held.store(mode == Mode::Hold, Relaxed);
        match mode {
            Mode::Pass | Mode::Swallow => {}
            Mode::Hold => self.shared.wait_while_held(),
            Mode::Tear => {
                // Count and end the responses first, because the server may respond to the half before the cut.
                self.shared.torn.fetch_add(1, Relaxed);
                drop(connection.end_responses());
                drop(connection.send(&bytes[..bytes.len() / 2]));
                return connection.cut();
            }
        }
        connection.send(bytes)
    }

    fn response(&self, connection: &Connection, bytes: &[u8]) -> io::Result<()> {
        if self.shared.mode(self.number) == Mode::Swallow {
            self.shared.swallowed.fetch_add(1, Relaxed);
            return connection.cut();
        }
        // Reading goes on after the client has left, so that the server carries out all that it has received.
        drop(connection.reply(bytes));
        Ok(())
    }

    fn requests_ended(&self, connection: &Connection) -> io::Result<()> {
        if self.was_held.load(Relaxed) {
            self.shared.late.fetch_add(1, Relaxed);
        }
        connection.end_requests()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::net::{Ipv4Addr, TcpListener, TcpStream};
    use std::sync::mpsc::{Receiver, channel};

    const WAIT: Duration = Duration::from_secs(10);

    /// A server that tells what it is sent, and answers each read with `ok`.
    fn server() -> (u16, Receiver<Vec<u8>>) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let port = listener.local_addr().unwrap().port();
        let (heard, told) = channel();
        std::thread::spawn(move || {
            for connection in listener.incoming() {
                let mut connection = connection.unwrap();
                let heard = heard.clone();
                std::thread::spawn(move || {
                    let mut buffer = [0; 100];
                    while let Ok(count) = connection.read(&mut buffer) {
                        if heard.send(buffer[..count].to_vec()).is_err() || count == 0 {
                            return;
                        }
                        drop(connection.write_all(b"ok"));
                    }
                });
            }
        });
        (port, told)
    }

    fn answer(connection: &mut TcpStream) -> Vec<u8> {
        connection.set_read_timeout(Some(WAIT)).unwrap();
        let mut buffer = [0; 100];
        let count = connection.read(&mut buffer).unwrap_or(0);
        buffer[..count].to_vec()
    }

    fn client(proxy: &Proxy) -> TcpStream {
        TcpStream::connect((Ipv4Addr::LOCALHOST, proxy.port())).unwrap()
    }

    #[test]
    fn what_passes_arrives_and_is_answered() {
        let (port, told) = server();
        let proxy = Proxy::to(port).unwrap();
        let mut client = client(&proxy);
        client.write_all(b"hello").unwrap();
        assert_eq!((told.recv_timeout(WAIT).unwrap(), answer(&mut client)), (b"hello".to_vec(), b"ok".to_vec()));
        assert_eq!((proxy.tcp.request_bytes(), proxy.tcp.response_bytes()), (5, 2));
    }

    #[test]
    fn a_torn_request_arrives_in_half_and_a_swallowed_answer_never() {
        let (port, told) = server();
        let proxy = Proxy::to(port).unwrap();
        proxy.set(Mode::Tear);
        let mut torn = client(&proxy);
        torn.write_all(b"abcdef").unwrap();
        assert_eq!(told.recv_timeout(WAIT).unwrap(), b"abc");
        assert_eq!(answer(&mut torn), b"");
        assert_eq!(proxy.done(), Done { torn: 1, swallowed: 0, late: 0 });
        // The answer to the half may still be on its way through the first one.
        let proxy = Proxy::to(port).unwrap();
        proxy.set(Mode::Swallow);
        let mut swallowed = client(&proxy);
        swallowed.write_all(b"ghi").unwrap();
        assert_eq!(answer(&mut swallowed), b"");
        let heard: Vec<_> = std::iter::from_fn(|| told.recv_timeout(WAIT).ok()).take(2).collect();
        assert!(heard.contains(&b"ghi".to_vec()), "{heard:?}");
        assert_eq!(proxy.done(), Done { torn: 0, swallowed: 1, late: 0 });
    }

    #[test]
    fn what_is_held_arrives_after_its_sender_gave_up_and_new_connections_pass() {
        let (port, told) = server();
        let proxy = Proxy::to(port).unwrap();
        let mut held = client(&proxy);
        held.write_all(b"first").unwrap();
        assert_eq!((told.recv_timeout(WAIT).unwrap(), answer(&mut held)), (b"first".to_vec(), b"ok".to_vec()));
        proxy.set(Mode::Hold);
        held.write_all(b"late").unwrap();
        let mut fresh = client(&proxy);
        fresh.write_all(b"fresh").unwrap();
        assert_eq!((told.recv_timeout(WAIT).unwrap(), answer(&mut fresh)), (b"fresh".to_vec(), b"ok".to_vec()));
        drop(held);
        while proxy.shared.held.load(Relaxed) == 0 {
            std::thread::yield_now();
        }
        proxy.set(Mode::Pass);
        assert_eq!(told.recv_timeout(WAIT).unwrap(), b"late");
        assert_eq!(told.recv_timeout(WAIT).unwrap(), b"");
        assert_eq!(proxy.done().late, 1);
    }

    #[test]
    fn a_cut_ends_every_connection() {
        let (port, told) = server();
        let proxy = Proxy::to(port).unwrap();
        let mut client = client(&proxy);
        client.write_all(b"x").unwrap();
        assert_eq!((told.recv_timeout(WAIT).unwrap(), answer(&mut client)), (b"x".to_vec(), b"ok".to_vec()));
        proxy.cut();
        assert_eq!(answer(&mut client), b"");
    }
}
