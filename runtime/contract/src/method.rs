//! Declares the trait method of a row.

/// Declares `async fn name(&self, args: Arguments) -> EngineResult<Outcome>`.
///
/// The signature is the expansion of `#[async_trait]`, which does not look into macros.
macro_rules! method {
    ($(#[$doc:meta])* $name:ident($args:ty) -> $outcome:ty) => {
        $(#[$doc])*
        #[must_use]
        fn $name<'engine, 'call>(
            &'engine self,
            args: $args,
        ) -> std::pin::Pin<Box<dyn Future<Output = $crate::EngineResult<$outcome>> + Send + 'call>>
        where
            'engine: 'call,
            Self: 'call;
    };
}

pub(crate) use method;
