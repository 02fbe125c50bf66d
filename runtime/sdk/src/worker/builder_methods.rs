//! The methods that the builders of local and remote workers share.
//!
//! A macro defines them, because callers would have to import a trait.

/// Expands in a builder with the method `lanes` and the fields `handlers`, `schedules`, `version` and `prefetch`.
macro_rules! builder_methods {
    () => {
        /// Sets the version of the program, which the list of workers shows.
        #[must_use]
        pub fn version(mut self, version: impl Into<String>) -> Self {
            self.version = Some(version.into());
            self
        }

        /// Claims up to `count` tasks beyond the slots, so that a free slot need not wait for a commit.
        ///
        /// By default a worker with handlers of at most 10 ms holds up to 50 ms of a backlog. 0 turns that off.
        ///
        /// A waiting task is renewed, and goes back when the worker stops or pauses. A task with a quota never waits.
        /// A task with a timeout waits only under the default, and only if the timeout is at least 10 s.
        /// `count` is at most [`SLOTS_MAX`](crate::SLOTS_MAX).
        ///
        /// The default holds at most 512 tasks or 4 MiB, and nothing if the worker has one slot. If a task has waited
        /// 250 ms for a slot, the worker gives all its prefetched tasks back.
        ///
        /// With an explicit count, urgent tasks skip the worker's queue as soon as it has capacity to claim them, and a
        /// worker that serves a fair lane prefetches at most one task per slot. If a prefetched task has a quota or a
        /// time limit, the worker gives it back and stops prefetching for a minute.
        ///
        /// Prefetched tasks start by priority and then by arrival, which may differ from the order of submission.
        #[must_use]
        pub fn prefetch(mut self, count: u32) -> Self {
            self.prefetch = Some(count);
            self
        }

        /// Sets the memory for journals between the runs of their executions. The default is 64 MiB.
        #[must_use]
        pub fn journal_cache(mut self, bytes: usize) -> Self {
            self.handlers.journals = std::sync::Arc::new($crate::steps::Cache::new(bytes));
            self
        }

        /// Sets how long a task that this worker has no handler for waits for another worker. The default is ten
        /// minutes. If a worker has declared the task's kind, the task waits indefinitely. With zero, a plain task of
        /// an unknown kind fails its attempt immediately, and so does a task whose input has an unknown enum variant.
        ///
        /// A declined task is offered again within 5 s, or within a minute if no live worker has a handler for it. Each
        /// claim counts toward a quota's rate limit.
        #[must_use]
        pub fn wait_for_handlers(mut self, patience: std::time::Duration) -> Self {
            self.handlers.patience = Some(patience);
            self
        }

        /// Shares a value with all handlers, which extract it as `Data<T>`. One of each type.
        #[must_use]
        pub fn data<T: Send + Sync + 'static>(mut self, value: T) -> Self {
            self.handlers.share(value);
            self
        }

        /// Registers the [handler](crate::TaskHandler) of a [task](crate::TaskDef). The worker does not start if
        /// two tasks have the same kind.
        ///
        /// The worker polls the task's lane, unless you set [`Self::lanes`]. It does not start if the handler takes a
        /// `Data<T>` that [`Self::data`] has not supplied.
        #[must_use]
        pub fn task<I, O, Args>(
            self,
            task: $crate::TaskDef<I, O>,
            handler: impl $crate::TaskHandler<I, O, Args>,
        ) -> Self {
            let mut options = (task.task_options)();
            options.definition = Some(task.definition);
            self.on_with(task.kind(), options, handler.into_task_handler())
        }

        /// Registers the handler of a kind; a later one takes the place of an earlier.
        ///
        /// Prefer [`Self::task`], unless you know the kind only at run time or the payload is not JSON.
        #[must_use]
        pub fn on<Marker>(
            self,
            kind: impl Into<std::sync::Arc<str>>,
            handler: impl $crate::worker::IntoHandler<Marker>,
        ) -> Self {
            self.on_with(kind, $crate::TaskOptions::new(), handler)
        }

        /// Registers the handler of a kind with its own options.
        #[must_use]
        pub fn on_with<Marker>(
            mut self,
            kind: impl Into<std::sync::Arc<str>>,
            options: $crate::TaskOptions,
            handler: impl $crate::worker::IntoHandler<Marker>,
        ) -> Self {
            self.handlers.add(kind.into(), handler.into_handler(), options);
            self
        }

        /// Wraps each run of every handler and durable actor method. [`Next`](crate::Next) has an example.
        ///
        /// The middleware that you add first is the outermost. It sees every message, so pure methods are not batched.
        #[must_use]
        pub fn middleware<Fut>(
            mut self,
            middleware: impl Fn($crate::Call, $crate::Next) -> Fut + Send + Sync + 'static,
        ) -> Self
        where
            Fut: Future<Output = $crate::HandlerOutcome> + Send + 'static,
        {
            self.handlers.middleware.push(middleware);
            self
        }

        /// For tests: starts a handler again from its first line after each step, and runs each pure method twice.
        ///
        /// An effect outside a step then repeats, as it would after a crash. Concurrent steps share one rerun.
        #[must_use]
        pub fn rerun(mut self) -> Self {
            self.handlers.middleware.reruns = true;
            self
        }

        /// Sets the options of steps for which neither they nor their task set any.
        #[must_use]
        pub fn step_defaults(mut self, defaults: $crate::StepDefaults) -> Self {
            self.handlers.step_defaults = defaults;
            self
        }

        /// Sets the [codec](crate::codec) of all values. Its clients need the same.
        #[must_use]
        pub fn codec(mut self, codec: $crate::codec::Codec) -> Self {
            self.handlers.codec = codec;
            self
        }

        /// Sets the reaction to a bug in a workflow, for tasks that set none. By default the workflow parks.
        #[must_use]
        pub fn on_bug(mut self, on_bug: $crate::OnBug) -> Self {
            self.handlers.on_bug = on_bug;
            self
        }

        /// Declares all schedules of an owner, at the start and each minute. Each is named `owner:name`.
        ///
        /// A schedule that the owner declared earlier and that is missing here is retired.
        /// A second call adds to the set.
        #[must_use]
        pub fn schedules(
            mut self,
            owner: impl Into<String>,
            schedules: impl IntoIterator<Item = $crate::Schedule>,
        ) -> Self {
            self.schedules.add(owner.into(), schedules);
            self
        }

        /// Registers a method of a [durable actor](crate::durable); a later one takes the place of an earlier.
        ///
        /// The worker serves the lanes of its methods with a second set of slots, so tasks that ask cannot starve them.
        #[must_use]
        pub fn method<A, I, O>(
            mut self,
            method: $crate::Method<A, I, O>,
            function: impl for<'a> $crate::durable::MethodFn<'a, A, I, O>,
        ) -> Self
        where
            A: $crate::DurableActor,
            I: serde::de::DeserializeOwned + Send + 'static,
            O: serde::Serialize + Send + 'static,
        {
            let method = $crate::durable::Registered::new(&method, move |me, argument| function.begin(me, argument));
            self.handlers.add_method(method);
            self
        }

        /// Registers a method that takes [`Steps`](crate::Steps). Each of its runs starts from the stored state.
        #[must_use]
        pub fn method_with_steps<A, I, O>(
            mut self,
            method: $crate::Method<A, I, O>,
            function: impl for<'a> $crate::durable::StepsMethodFn<'a, A, I, O>,
        ) -> Self
        where
            A: $crate::DurableActor,
            I: serde::de::DeserializeOwned + Send + 'static,
            O: serde::Serialize + Send + 'static,
        {
            let mut method = $crate::durable::Registered::new(&method, move |me, argument| match me.ctx() {
                Ok(steps) => function.begin(me, argument, steps),
                Err(error) => Box::pin(std::future::ready(Err(error))),
            });
            method.takes_steps = true;
            self.handlers.add_method(method);
            self
        }

        /// Registers a method that touches nothing but `me`. Up to 64 such messages of a key share one commit.
        #[must_use]
        pub fn pure_method<A, I, O>(
            mut self,
            method: $crate::Method<A, I, O>,
            function: impl Fn(&mut $crate::Me<A>, I) -> Result<O, $crate::HandlerError> + Send + Sync + 'static,
        ) -> Self
        where
            A: $crate::DurableActor,
            I: serde::de::DeserializeOwned + Send + 'static,
            O: serde::Serialize + Send + 'static,
        {
            let mut method = $crate::durable::Registered::new(&method, move |me, argument| {
                Box::pin(std::future::ready(function(me, argument)))
            });
            method.is_pure = true;
            self.handlers.add_method(method);
            self
        }
    };
}

pub(crate) use builder_methods;
