//! Runs the program of a peer, or our own `jobs`, on new data.

use super::program::{self, Output};
use super::roster::Run;
use super::sheet::Sample;
use crate::options::{BackendName, Common};
use crate::stores::Place;
use crate::{BenchResult, machine};
use sqlx::{Connection, Executor, PgConnection};
use std::path::PathBuf;

/// The server or the disk that both sides use.
pub(super) enum Site {
    /// The URL up to the name of a database.
    Postgres(String),
    Valkey(String),
    Folder(PathBuf),
}

impl Site {
    pub fn of(common: &Common, place: &dyn Place) -> BenchResult<Self> {
        Ok(match (common.backend, place.server_url()) {
            (BackendName::Postgres, Some(url)) => Self::Postgres(url),
            (_, Some(url)) => Self::Valkey(url),
            (_, None) => Self::Folder(machine::durable_folder(common)?),
        })
    }

    /// Runs a command with the address of an empty store as its last argument, and removes the data afterwards.
    async fn run(&self, command: &[String], run: &Run, count: usize) -> BenchResult<Output> {
        let run = |address: String| async move {
            let with = |arguments: Vec<String>| [command, &arguments, std::slice::from_ref(&address)].concat();
            if let Some(arguments) = run.fill_arguments(count) {
                program::run(&with(arguments), count).await?.check_filled()?;
            }
            program::run(&with(run.arguments(count)), count).await
        };
        match self {
            Self::Postgres(url) => {
                let mut connection = PgConnection::connect(&format!("{url}postgres")).await?;
                connection.execute("CREATE DATABASE peer").await?;
                let output = run(format!("{url}peer")).await?;
                connection.execute("DROP DATABASE peer WITH (FORCE)").await?;
                connection.close().await?;
                Ok(output)
            }
            Self::Valkey(url) => {
                let output = run(url.clone()).await?;
                let mut connection = redis::Client::open(url.as_str())?.get_multiplexed_async_connection().await?;
                redis::cmd("FLUSHALL").exec_async(&mut connection).await?;
                Ok(output)
            }
            Self::Folder(parent) => {
                let folder = tempfile::tempdir_in(parent)?;
                run(folder.path().display().to_string()).await
            }
        }
    }

    /// Measures a peer once. Its program is `command`.
    pub async fn measure(&self, command: Vec<String>, run: &Run, count: usize) -> BenchResult<Vec<Sample>> {
        self.run(&command, run, count).await?.samples(&run.figures, count)
    }
}
