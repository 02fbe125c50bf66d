//! Connects one WebSocket to a room, on whichever copy that room lives.
//!
//! The browser sends `{"id": …, "text": …}`, and gets the room's events as JSON. Its own line coming back is the
//! acknowledgement. After any failure the socket closes, and the browser reconnects with the number of its last line
//! and sends its unacknowledged lines again.

use crate::room::{EVENTS, Event, HEARTBEAT, HERE, LINES_AFTER, NewLine, Room, SAY};
use axum::extract::ws::{Message, WebSocket};
use axum::extract::{Query, State, WebSocketUpgrade};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use futures::stream::{SplitSink, SplitStream};
use futures::{SinkExt, StreamExt};
use leasehold::{Client, LiveActor, LiveHandle};
use serde::Deserialize;

/// With these limits, all the lines that a room keeps fit into its stored state.
const MESSAGE_BYTES_MAX: usize = 2 << 10;
const NAME_BYTES_MAX: usize = 64;

#[derive(Deserialize)]
pub struct Join {
    room: String,
    name: String,
    /// The number of the last line that the browser has.
    after: u64,
}

#[derive(Deserialize)]
struct Said {
    id: String,
    text: String,
}

pub async fn connect(State(client): State<Client>, Query(join): Query<Join>, upgrade: WebSocketUpgrade) -> Response {
    let is_valid = |name: &str| (1..=NAME_BYTES_MAX).contains(&name.len());
    if !is_valid(&join.room) || !is_valid(&join.name) {
        return (StatusCode::BAD_REQUEST, "the room and the name must have 1 to 64 bytes").into_response();
    }

    let session = Session { room: client.live(Room::at(&join.room)), join };
    upgrade.max_message_size(MESSAGE_BYTES_MAX).on_upgrade(async move |socket| {
        let (outgoing, incoming) = socket.split();
        let ended = tokio::select! {
            ended = session.send_events(outgoing) => ended,
            ended = session.receive_lines(incoming) => ended,
            ended = session.stay_present() => ended,
        };
        if let Err(error) = ended {
            tracing::info!("a session ended: {error}");
        }
    })
}

struct Session {
    room: LiveHandle<Room>,
    join: Join,
}

type Outgoing = SplitSink<WebSocket, Message>;

impl Session {
    async fn receive_lines(&self, mut incoming: SplitStream<WebSocket>) -> anyhow::Result<()> {
        while let Some(message) = incoming.next().await {
            if let Message::Text(json) = message? {
                let Said { id, text } = serde_json::from_str(&json)?;
                self.room.ask(SAY, NewLine { id, name: self.join.name.clone(), text }).await?;
            }
        }
        Ok(())
    }

    async fn stay_present(&self) -> anyhow::Result<()> {
        let mut heartbeats = tokio::time::interval(HEARTBEAT);
        loop {
            heartbeats.tick().await;
            self.room.tell(HERE, self.join.name.clone()).await?;
        }
    }

    async fn send_events(&self, mut outgoing: Outgoing) -> anyhow::Result<()> {
        // Subscribe before reading the history, so that no line falls between the two.
        let mut events = self.room.subscribe(EVENTS).await?;
        let mut last = self.catch_up(&mut outgoing, self.join.after).await?;

        while let Some(event) = events.next().await {
            match event {
                Ok(Event::Line(line)) if line.number <= last => {}
                Ok(Event::Line(line)) => {
                    last = line.number;
                    send(&mut outgoing, Event::Line(line)).await?;
                }
                Ok(members @ Event::Members(_)) => send(&mut outgoing, members).await?,
                // The room has moved or restarted, or this session has fallen behind.
                Err(_gap) => last = self.catch_up(&mut outgoing, last).await?,
            }
        }
        Ok(())
    }

    /// Sends the members, and the stored lines after `last`. Returns the number of the newest line.
    async fn catch_up(&self, outgoing: &mut Outgoing, mut last: u64) -> anyhow::Result<u64> {
        send(outgoing, Event::Members(self.room.ask(HERE, self.join.name.clone()).await?)).await?;
        for line in self.room.ask(LINES_AFTER, last).await? {
            last = line.number;
            send(outgoing, Event::Line(line)).await?;
        }
        Ok(last)
    }
}

async fn send(outgoing: &mut Outgoing, event: Event) -> anyhow::Result<()> {
    Ok(outgoing.send(Message::text(serde_json::to_string(&event)?)).await?)
}
