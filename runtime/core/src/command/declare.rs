//! The macro that generates `Command`, `Reply` and their dispatch from the list of commands in `mod.rs`.
//!
//! Each row gives the argument type, the outcome type and the operation's name. Rows under `executions`
//! implement `ExecutionRule`, and rows under `partitions` implement `PartitionRule`.
//!
//! Each command then needs only its rule and one row, and the dispatch cannot get out of step with the list. A command
//! is routed by its subject: the execution, flow or partition that it names.

/// In the first group of rows, `$name` is the argument type, `$outcome` the outcome type and `$wire` the operation's
/// name. `$other`, `$result` and `$row` are the same for the second group.
macro_rules! commands {
    (
        executions { $($name:ident => $outcome:ty, $wire:literal;)+ }
        partitions { $($other:ident => $result:ty, $row:literal;)* }
    ) => {
        /// Every operation, with its arguments.
        #[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
        pub enum Command {
            $(#[doc = concat!("`", $wire, "`.")] $name(Box<$name>),)+
            $(#[doc = concat!("`", $row, "`.")] $other(Box<$other>),)*
            /// On a flow.
            Flow(FlowCommand),
            /// On the key ring of a partition.
            Keyring(KeyringCommand),
        }

        /// The outcome of a command, with one variant per operation.
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
        pub enum Reply {
            $(#[doc = concat!("Of `", $wire, "`.")] $name($outcome),)+
            $(#[doc = concat!("Of `", $row, "`.")] $other($result),)*
            /// Of an operation on a flow.
            Flow(FlowReply),
            /// Of an operation on a key ring.
            Keyring(KeyringReply),
        }

        impl Command {
            /// The names of all operations on executions.
            pub const NAMES: &'static [&'static str] = &[$($wire),+];

            /// Returns its row in the table of operations.
            pub const fn row(&self) -> &'static Row {
                match self {
                    $(Self::$name(_) => const { named($wire) },)+
                    $(Self::$other(_) => const { named($row) },)*
                    Self::Flow(command) => command.row(),
                    Self::Keyring(command) => named(command.name()),
                }
            }

            /// Returns the subject of the operation.
            pub fn subject(&self) -> Subject {
                match self {
                    $(Self::$name(args) => Subject::Execution(args.execution_id()),)+
                    $(Self::$other(args) => PartitionRule::subject(&**args),)*
                    Self::Flow(command) => Subject::Flow(command.flow_id()),
                    Self::Keyring(command) => Subject::Partition(Partition::flow(command.partition())),
                }
            }

            /// Returns the records to load before deciding. The rule may ask for more.
            pub fn keys(&self) -> Vec<RecordKey> {
                let (execution_id, further, waits) = match self {
                    $(Self::$name(args) => (args.execution_id(), args.further_keys(), args.wait_keys()),)+
                    $(Self::$other(args) => return PartitionRule::keys(&**args),)*
                    Self::Flow(command) => return command.keys(),
                    Self::Keyring(_) => return vec![WaitKey::Keyring.into()],
                };
                let mut keys = further;
                keys.push(RecordKey::Execution(execution_id.uuid()));
                keys.extend(waits.into_iter().map(RecordKey::Wait));
                keys
            }

            /// Returns the records that the command creates. If their ids are newly generated, they need no lookup.
            pub fn minted(&self) -> Vec<RecordKey> {
                match self {
                    $(Self::$name(args) => args.minted(),)+
                    Self::Flow(command) => command.minted(),
                    $(Self::$other(_) |)* Self::Keyring(_) => Vec::new(),
                }
            }

            /// Runs the command's rule. `member_rule` wraps a rule on an execution, to keep its flow consistent.
            fn rule(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<Reply, Halt> {
                match self {
                    $(Self::$name(args) => member_rule::decide(&**args, view, on).map(Reply::$name),)+
                    $(Self::$other(args) => PartitionRule::decide(&**args, view, on).map(Reply::$other),)*
                    Self::Flow(command) => {
                        retention::refuse_removed(&mut view.view, command)?;
                        command.rule(view, on).map(Reply::Flow)
                    }
                    Self::Keyring(command) => Ok(Reply::Keyring(command.decide(&mut view.view, on.context)?)),
                }
            }
        }

        // `Storable` lets a command be stored in a timer or an intent, and run later.
        $(impl Storable for $name {
            const VARIANT: &'static str = stringify!($name);

            fn subject(&self) -> Subject {
                Subject::Execution(self.execution_id())
            }
        })+

        $(impl Storable for $other {
            const VARIANT: &'static str = stringify!($other);

            fn subject(&self) -> Subject {
                PartitionRule::subject(self)
            }
        })*

        commands!(@typed $($name => $outcome, $wire;)+ $($other => $result, $row;)*);
    };
    // Ties each argument type to its outcome type, for the rows of both groups.
    (@typed $($name:ident => $outcome:ty, $wire:literal;)+) => {
        $(impl HasOutcome for $name {
            type Outcome = $outcome;
        }

        impl Operation for $name {
            type Outcome = $outcome;
            const NAME: &'static str = $wire;

            fn into_command(self) -> Command {
                Command::$name(Box::new(self))
            }

            fn outcome(reply: Reply) -> Result<Self::Outcome, Reply> {
                match reply {
                    Reply::$name(outcome) => Ok(outcome),
                    other => Err(other),
                }
            }
        })+
    };
}

pub(super) use commands;
