//! A network link with a round trip and a bandwidth, which can fall silent. It loses no bytes.

use crate::rig::time;
use leasehold_services::{Connection, Tap, TcpProxy};
use parking_lot::{Condvar, Mutex};
use std::io;
use std::sync::{Arc, Once, mpsc};
use std::thread;
use std::time::Duration;

/// The further round trips of a login over a real network: TCP, TLS and the password.
const LOGIN_TRIPS: u32 = 4;

/// Connections share the bandwidth in pieces of so many bytes.
const PIECE: usize = 16 << 10;

#[derive(Clone, Copy)]
enum Direction {
    Request,
    Response,
}

#[derive(Default)]
struct State {
    trip: Duration,
    bytes_per_second: Option<u32>,
    is_silent: bool,
    /// The time until which each direction is taken.
    taken_until: [Duration; 2],
    connections: usize,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    resumed: Condvar,
}

impl Shared {
    /// Blocks until the link has carried a piece.
    fn carry(&self, direction: Direction, piece: &[u8]) {
        let mut state = self.state.lock();
        self.resumed.wait_while(&mut state, |state| state.is_silent);
        let Some(rate) = state.bytes_per_second else { return };
        let begin = state.taken_until[direction as usize].max(time::now());
        let end = begin + Duration::from_secs(piece.len() as u64) / rate;
        state.taken_until[direction as usize] = end;
        drop(state);
        block_until(end);
    }

    fn trip(&self) -> Duration {
        self.state.lock().trip
    }
}

/// A link to a local port. It begins without limits.
pub struct Link {
    proxy: TcpProxy,
    shared: Arc<Shared>,
}

impl Link {
    pub fn to(port: u16) -> io::Result<Self> {
        let shared = Arc::new(Shared::default());
        let link = shared.clone();
        let proxy = TcpProxy::tapped(port, move || {
            link.state.lock().connections += 1;
            Some(Wire { link: link.clone(), login: Once::new(), responses: Mutex::default() })
        })?;
        Ok(Self { proxy, shared })
    }

    pub fn port(&self) -> u16 {
        self.proxy.address().port()
    }

    pub fn set_trip(&self, trip: Duration) {
        self.shared.state.lock().trip = trip;
    }

    /// Limits each direction, for all connections together.
    pub fn set_bandwidth(&self, bytes_per_second: u32) {
        self.shared.state.lock().bytes_per_second = Some(bytes_per_second);
    }

    /// Holds all bytes back until [`Self::resume`].
    pub fn silence(&self) {
        self.shared.state.lock().is_silent = true;
    }

    pub fn resume(&self) {
        self.shared.state.lock().is_silent = false;
        self.shared.resumed.notify_all();
    }

    /// Counts the connections that were ever opened.
    pub fn connections(&self) -> usize {
        self.shared.state.lock().connections
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.resume();
    }
}

/// Takes responses, each with the time of its arrival.
type Responses = mpsc::Sender<(Duration, Vec<u8>)>;

/// One connection. Its responses bear the whole round trip, in a queue, so that distance costs no bandwidth.
struct Wire {
    link: Arc<Shared>,
    login: Once,
    responses: Mutex<Option<Responses>>,
}

impl Tap for Wire {
    fn request(&self, connection: &Connection, bytes: &[u8]) -> io::Result<()> {
        self.login.call_once(|| block_until(time::now() + self.link.trip() * LOGIN_TRIPS));
        bytes.chunks(PIECE).try_for_each(|piece| {
            self.link.carry(Direction::Request, piece);
            connection.send(piece)
        })
    }

    fn response(&self, connection: &Connection, bytes: &[u8]) -> io::Result<()> {
        let mut responses = self.responses.lock();
        let responses = match &mut *responses {
            Some(responses) => responses,
            none => none.insert(deliver(connection.try_clone()?)),
        };
        bytes.chunks(PIECE).try_for_each(|piece| {
            self.link.carry(Direction::Response, piece);
            responses.send((time::now() + self.link.trip(), piece.to_vec())).map_err(io::Error::other)
        })
    }

    fn responses_ended(&self, connection: &Connection) -> io::Result<()> {
        if self.responses.lock().take().is_some() { Ok(()) } else { connection.cut() }
    }
}

/// Delivers responses until their sender is dropped, and then closes the connection.
fn deliver(connection: Connection) -> Responses {
    let (responses, queue): (Responses, _) = mpsc::channel();
    thread::spawn(move || {
        let delivered = queue.iter().try_for_each(|(arrival, bytes)| {
            block_until(arrival);
            connection.reply(&bytes)
        });
        delivered.and(connection.cut())
    });
    responses
}

#[expect(clippy::disallowed_methods, reason = "the proxy's threads belong to no runtime")]
fn block_until(end: Duration) {
    // tidy: sleep because the delay is the fault
    thread::sleep(end.saturating_sub(time::now()));
}
