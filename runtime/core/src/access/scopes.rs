//! Defines the permissions of an API key. Each operation needs a *scope*, such as `read` or `submit`. A role names a
//! common set of scopes, so that operators need not list them.

use leasehold_operations::Scope;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::fmt;
use utoipa::openapi::{ArrayBuilder, RefOr, Schema};

/// A set of scopes. JSON carries it as a list of their names.
///
/// A store keeps a bit for each position in [`Scope::ALL`].
#[derive(Clone, Copy, Default, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Scopes(u32);

/// Returns the bit that stands for a scope in `Scopes`, or 0 for a scope that is not in `Scope::ALL`.
fn bit(scope: Scope) -> u32 {
    Scope::ALL.iter().position(|known| *known == scope).map_or(0, |index| 1 << index)
}

impl Scopes {
    /// Returns the set of all scopes.
    pub fn all() -> Self {
        Scope::ALL.iter().copied().collect()
    }

    /// Returns true if the set has this scope. Every set has [`Scope::Any`].
    pub fn contains(self, scope: Scope) -> bool {
        scope == Scope::Any || self.0 & bit(scope) != 0
    }

    /// Returns true if the set has no scope.
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Returns its scopes in the order of [`Scope::ALL`].
    pub fn iter(self) -> impl Iterator<Item = Scope> + Clone {
        Scope::ALL.iter().copied().filter(move |scope| self.contains(*scope))
    }
}

impl FromIterator<Scope> for Scopes {
    fn from_iter<I: IntoIterator<Item = Scope>>(scopes: I) -> Self {
        Self(scopes.into_iter().fold(0, |bits, scope| bits | bit(scope)))
    }
}

impl fmt::Display for Scopes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.iter().map(Scope::name).collect::<Vec<_>>().join(", "))
    }
}

impl fmt::Debug for Scopes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[{self}]")
    }
}

impl Serialize for Scopes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.iter().map(Scope::name).collect::<Vec<_>>().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Scopes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let scope = |name: &String| {
            let found = Self::all().iter().find(|scope| scope.name().eq_ignore_ascii_case(name.trim()));
            found.ok_or_else(|| {
                de::Error::custom(format!(
                    "`{}` is not a known scope; use {}",
                    crate::ids::text::shown(name),
                    Self::all()
                ))
            })
        };
        Vec::<String>::deserialize(deserializer)?.iter().map(scope).collect()
    }
}

impl utoipa::PartialSchema for Scopes {
    fn schema() -> RefOr<Schema> {
        let names: Vec<_> = Self::all().iter().map(Scope::name).collect();
        ArrayBuilder::new().items(crate::schema::one_of(&names)).into()
    }
}

impl utoipa::ToSchema for Scopes {}

/// A fixed set of scopes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Role {
    /// `read`.
    Viewer,
    /// `read`, `payloads`, `submit` and `signal`.
    Producer,
    /// Those of a producer, and `work`.
    Worker,
    /// `read`, `payloads` and `approve`.
    Approver,
    /// All but `work` and `admin`.
    Operator,
    /// All scopes.
    Admin,
}

impl Role {
    /// All roles.
    pub const ALL: &[Self] = &[Self::Viewer, Self::Producer, Self::Worker, Self::Approver, Self::Operator, Self::Admin];

    /// Returns its name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Viewer => "viewer",
            Self::Producer => "producer",
            Self::Worker => "worker",
            Self::Approver => "approver",
            Self::Operator => "operator",
            Self::Admin => "admin",
        }
    }

    /// Returns its scopes.
    pub fn scopes(self) -> Scopes {
        use Scope::{Approve, Operate, Payloads, Read, Signal, Submit, Work};
        let scopes: &[Scope] = match self {
            Self::Viewer => &[Read],
            Self::Producer => &[Read, Payloads, Submit, Signal],
            Self::Worker => &[Read, Payloads, Submit, Signal, Work],
            Self::Approver => &[Read, Payloads, Approve],
            Self::Operator => &[Read, Payloads, Submit, Signal, Approve, Operate],
            Self::Admin => return Scopes::all(),
        };
        scopes.iter().copied().collect()
    }

    /// Returns the role that has exactly these scopes.
    pub fn of(scopes: Scopes) -> Option<Self> {
        Self::ALL.iter().copied().find(|role| role.scopes() == scopes)
    }
}
