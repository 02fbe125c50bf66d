//! A proxy that reads the credits of a worker's polls.

use crate::BenchResult;
use crate::crew::Door;
use leasehold_services::{Connection, TcpProxy};
use parking_lot::Mutex;
use std::sync::Arc;

/// The bytes that one connection has sent. A read may end inside a number, so they are searched at the end.
type Sent = Arc<Mutex<Vec<u8>>>;

pub struct Credits {
    proxy: TcpProxy,
    connections: Arc<Mutex<Vec<Sent>>>,
}

impl Credits {
    pub fn before(door: &Door) -> BenchResult<Self> {
        let connections = Arc::<Mutex<Vec<Sent>>>::default();
        let all = connections.clone();
        let proxy = TcpProxy::tapped(door.address.port(), move || {
            let sent = Sent::default();
            all.lock().push(sent.clone());
            Some(move |connection: &Connection, bytes: &[u8]| {
                sent.lock().extend_from_slice(bytes);
                connection.send(bytes)
            })
        })?;
        Ok(Self { proxy, connections })
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.proxy.address())
    }

    /// Returns the credits of each poll so far.
    pub fn of_polls(&self) -> BenchResult<Vec<u32>> {
        let mut polls = Vec::new();
        for sent in self.connections.lock().iter() {
            polls.extend(credits(&String::from_utf8_lossy(&sent.lock()))?);
        }
        Ok(polls)
    }
}

/// Finds polls on their own route, in a batch and in an exchange alike.
fn credits(requests: &str) -> BenchResult<Vec<u32>> {
    let number = |rest: &str| Ok(rest.split([',', '}']).next().unwrap_or_default().trim().parse()?);
    requests.split("\"credits\":").skip(1).map(number).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_poll_is_found_and_an_unreadable_one_is_an_error() {
        let requests = r#"POST /a {"credits":16,"lanes":[]} POST /b {"request": {"credits": 528}, "prefetch": 512}"#;
        assert_eq!(credits(requests).unwrap(), [16, 528]);
        assert!(credits(r#"{"credits":null}"#).is_err());
    }
}
