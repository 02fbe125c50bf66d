//! Loads TLS settings again when their files have changed, so that certificates can be renewed without a restart.

use parking_lot::Mutex;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

/// A function that builds the settings from the files, or returns a message for the operator.
type Load<T, const N: usize> = fn(&[PathBuf; N]) -> Result<T, String>;

/// The settings that some files held when they were last usable. The first file is the certificate.
pub struct Reloading<T, const N: usize> {
    paths: [PathBuf; N],
    load: Load<T, N>,
    /// The files' contents at the last check, usable or not. Comparing times and sizes would miss a swapped symlink.
    seen: Mutex<[Option<Vec<u8>>; N]>,
    current: Mutex<T>,
}

impl<T: Clone + Send + 'static, const N: usize> Reloading<T, N> {
    /// Loads the files for the first time.
    pub fn new(paths: [PathBuf; N], load: Load<T, N>) -> Result<Arc<Self>, String> {
        let seen = Mutex::new(contents(&paths));
        let current = Mutex::new(load(&paths)?);
        Ok(Arc::new(Self { paths, load, seen, current }))
    }

    /// Returns the settings, without reading a file.
    pub fn current(&self) -> T {
        self.current.lock().clone()
    }

    /// Loads the files if they have changed. Unusable ones are logged once, and change nothing.
    pub async fn refresh(self: &Arc<Self>) {
        let this = self.clone();
        if let Err(error) = tokio::task::spawn_blocking(move || this.reload()).await {
            tracing::warn!(
                %error,
                "could not check the certificate files for changes; still using the current certificate"
            );
        }
    }

    fn reload(&self) {
        // The lock is held throughout, so that a second caller waits for the new settings.
        let mut seen = self.seen.lock();
        // Remember the new contents, and stop if they are the same as the old ones.
        if std::mem::replace(&mut *seen, contents(&self.paths)) == *seen {
            return;
        }
        match (self.load)(&self.paths) {
            Ok(settings) => {
                *self.current.lock() = settings;
                tracing::info!(file = %self.paths[0].display(), "loaded a new certificate");
            }
            Err(error) => {
                tracing::warn!(%error, "could not load the changed certificate files; still using the old certificate");
            }
        }
    }
}

impl<T, const N: usize> fmt::Debug for Reloading<T, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.paths.fmt(f)
    }
}

/// A file that cannot be read has no content. Loading it then names the cause.
fn contents<const N: usize>(paths: &[PathBuf; N]) -> [Option<Vec<u8>>; N] {
    paths.each_ref().map(|path| std::fs::read(path).ok())
}
