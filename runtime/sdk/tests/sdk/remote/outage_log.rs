//! The log of a remote worker whose server is down.

use crate::engine::log::Log;
use crate::remote::PATIENCE;
use leasehold_sdk::RemoteWorker;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

#[tokio::test]
async fn an_outage_at_the_start_logs_one_warning() {
    let log = Log::start();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let worker = RemoteWorker::new(&url, None).unwrap().on("work", || async {});

    let hang_up = async {
        let mut checks = 0;
        while checks < 4 {
            let mut request = String::new();
            BufReader::new(listener.accept().await.unwrap().0).read_line(&mut request).await.unwrap();
            checks += u32::from(request.contains("/v1/capabilities "));
        }
    };
    tokio::select! {
        biased;
        ended = worker.run(CancellationToken::new()) => panic!("the worker has ended: {ended:?}"),
        checked = tokio::time::timeout(PATIENCE, hang_up) => checked.unwrap(),
    }
    log.has(1, &[]);
    log.has(1, &["the server is unavailable"]);
}
