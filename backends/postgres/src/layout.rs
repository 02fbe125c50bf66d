//! Lets one statement serve a store before and after its switch to format 5, which adds `heads` and `claims`.
//!
//! A template names them as `{heads}` and `{claims}`. Before the switch a subquery stands in for each, and fails once
//! the store has switched. So a process that does not know of the switch yet gets no stale answer: it reads the
//! format and tries again.

/// The row of each node as the head of its only committer.
const HEADS_BEFORE: &str = "(SELECT node, 0 AS committer, commit_seq AS seq, refused FROM @nodes \
    WHERE commit_seq >= 0 OR @damaged('the format has changed; nodes', 0, 1))";

/// No packs.
const CLAIMS_BEFORE: &str = "(SELECT 0 AS partition, 0 AS seq, NULL::uuid[] AS ids, NULL::int8[] AS expiries, \
    NULL::bytea[] AS records WHERE CASE WHEN (SELECT max(version) FROM @migrations) >= 11 \
    THEN @damaged('the format has changed; claims', 0, 1) END OFFSET 0)";

/// Names the tables of one layout in a template.
pub(crate) fn laid_out(template: &str, has_heads: bool) -> String {
    let (heads, claims) = if has_heads { ("@heads", "@claims") } else { (HEADS_BEFORE, CLAIMS_BEFORE) };
    template.replace("{heads}", heads).replace("{claims}", claims)
}
