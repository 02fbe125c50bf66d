//! A TCP proxy in front of a local port. A test injects its faults through a [`Tap`].
//!
//! Each direction of a connection has a thread, so a tap may block and no async runtime is needed.

use parking_lot::Mutex;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Weak};
use std::thread;

/// Handles the traffic of one connection, a read at a time. An error ends that direction.
///
/// The defaults forward everything. A function is a tap that handles only requests.
pub trait Tap: Send + Sync + 'static {
    /// Handles bytes from the client.
    fn request(&self, connection: &Connection, bytes: &[u8]) -> io::Result<()> {
        connection.send(bytes)
    }

    /// Handles bytes from the server.
    fn response(&self, connection: &Connection, bytes: &[u8]) -> io::Result<()> {
        connection.reply(bytes)
    }

    /// Runs after the last request.
    fn requests_ended(&self, connection: &Connection) -> io::Result<()> {
        connection.end_requests()
    }

    /// Runs after the last response.
    fn responses_ended(&self, connection: &Connection) -> io::Result<()> {
        connection.cut()
    }
}

impl<F: Fn(&Connection, &[u8]) -> io::Result<()> + Send + Sync + 'static> Tap for F {
    fn request(&self, connection: &Connection, bytes: &[u8]) -> io::Result<()> {
        self(connection, bytes)
    }
}

/// The two sockets of a proxied connection. They close when both directions have ended.
#[derive(Debug)]
pub struct Connection {
    client: TcpStream,
    server: TcpStream,
}

impl Connection {
    /// Returns a second handle to the sockets, for a tap that delivers from a thread of its own.
    pub fn try_clone(&self) -> io::Result<Self> {
        Ok(Self { client: self.client.try_clone()?, server: self.server.try_clone()? })
    }

    /// Writes to the server.
    pub fn send(&self, bytes: &[u8]) -> io::Result<()> {
        (&self.server).write_all(bytes)
    }

    /// Writes to the client.
    pub fn reply(&self, bytes: &[u8]) -> io::Result<()> {
        (&self.client).write_all(bytes)
    }

    /// Ends the stream that the server reads.
    pub fn end_requests(&self) -> io::Result<()> {
        self.server.shutdown(Shutdown::Write)
    }

    /// Ends the stream that the client reads.
    pub fn end_responses(&self) -> io::Result<()> {
        self.client.shutdown(Shutdown::Write)
    }

    /// Closes both sides. Always returns an error, with which a tap ends its direction.
    pub fn cut(&self) -> io::Result<()> {
        drop(self.client.shutdown(Shutdown::Both));
        drop(self.server.shutdown(Shutdown::Both));
        Err(io::ErrorKind::ConnectionAborted.into())
    }
}

#[derive(Debug, Default)]
struct Shared {
    /// The port that new connections go to.
    target: AtomicU16,
    open: Mutex<Vec<Weak<Connection>>>,
    is_dropped: AtomicBool,
    request_bytes: AtomicUsize,
    response_bytes: AtomicUsize,
}

type Taps = Box<dyn FnMut() -> Option<Arc<dyn Tap>> + Send>;

/// A listening proxy. Dropping it closes all its connections.
#[derive(Debug)]
pub struct TcpProxy {
    address: SocketAddr,
    shared: Arc<Shared>,
}

impl TcpProxy {
    /// Forwards everything to a port of 127.0.0.1.
    pub fn to(target: u16) -> io::Result<Self> {
        Self::tapped(target, || Some(Connection::send))
    }

    /// Calls `taps` for each new connection, and closes one that gets no tap.
    pub fn tapped<T: Tap>(target: u16, mut taps: impl FnMut() -> Option<T> + Send + 'static) -> io::Result<Self> {
        Self::start(target, Box::new(move || Some(Arc::new(taps()?))))
    }

    fn start(target: u16, mut taps: Taps) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let shared = Arc::new(Shared { target: target.into(), ..Shared::default() });
        let proxy = Self { address: listener.local_addr()?, shared: shared.clone() };
        thread::spawn(move || {
            for client in listener.incoming().take_while(|_| !shared.is_dropped.load(SeqCst)).flatten() {
                // If the server does not listen, the client sees a connection that ends.
                drop(relay(&shared, client, &mut taps));
            }
        });
        Ok(proxy)
    }

    /// Returns the address that it listens on.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Lets it run until the process ends, and returns its address.
    pub fn detach(self) -> SocketAddr {
        std::mem::ManuallyDrop::new(self).address
    }

    /// Sends new connections to another port, like a changed DNS record. Open ones stay.
    pub fn redirect(&self, target: u16) {
        self.shared.target.store(target, SeqCst);
    }

    /// Closes every open connection, on both sides.
    pub fn cut(&self) {
        let open = self.shared.open.lock();
        for connection in open.iter().filter_map(Weak::upgrade) {
            drop(connection.cut());
        }
    }

    /// Returns the number of bytes read from clients.
    pub fn request_bytes(&self) -> usize {
        self.shared.request_bytes.load(SeqCst)
    }

    /// Returns the number of bytes read from the server.
    pub fn response_bytes(&self) -> usize {
        self.shared.response_bytes.load(SeqCst)
    }
}

impl Drop for TcpProxy {
    fn drop(&mut self) {
        self.shared.is_dropped.store(true, SeqCst);
        self.cut();
        // Wakes the accepting thread, which then ends.
        drop(TcpStream::connect(self.address));
    }
}

fn relay(shared: &Arc<Shared>, client: TcpStream, taps: &mut Taps) -> io::Result<()> {
    let server = TcpStream::connect((Ipv4Addr::LOCALHOST, shared.target.load(SeqCst)))?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    // The lock comes first, so that a cut reaches every connection that has got a tap.
    let mut open = shared.open.lock();
    let Some(tap) = taps() else { return Ok(()) };
    let connection = Arc::new(Connection { client, server });
    open.retain(|connection| connection.strong_count() > 0);
    open.push(Arc::downgrade(&connection));
    let shared = shared.clone();
    thread::spawn(move || {
        thread::scope(|scope| {
            scope.spawn(|| {
                pump(&connection.server, &shared.response_bytes, |bytes| tap.response(&connection, bytes));
                tap.responses_ended(&connection)
            });
            pump(&connection.client, &shared.request_bytes, |bytes| tap.request(&connection, bytes));
            tap.requests_ended(&connection)
        })
    });
    Ok(())
}

fn pump(mut from: &TcpStream, total: &AtomicUsize, handle: impl Fn(&[u8]) -> io::Result<()>) {
    let mut buffer = vec![0; 64 << 10];
    while let Ok(count @ 1..) = from.read(&mut buffer) {
        total.fetch_add(count, SeqCst);
        if handle(&buffer[..count]).is_err() {
            return;
        }
    }
}
