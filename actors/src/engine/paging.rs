//! Builds pages of results and detects whether another page follows.
//!
//! A list should return a cursor only if more items exist, so that callers never fetch an empty last page. The stores
//! do not report that themselves.

use leasehold_backend::{PAGE_MAX, StoreResult};

/// Fetches at most `limit` items, and never more than [`PAGE_MAX`], after the cursor `after`.
///
/// Also returns the cursor of the last item, computed by `place`, if more items follow. To find that out, it fetches
/// one extra item. If the store's own limit leaves no room for that item, it makes a second fetch.
pub(crate) async fn page<T, K, F, Fut>(
    after: Option<K>,
    limit: usize,
    place: fn(&T) -> K,
    fetch: F,
) -> StoreResult<(Vec<T>, Option<K>)>
where
    F: Fn(Option<K>, usize) -> Fut,
    Fut: Future<Output = StoreResult<Vec<T>>>,
{
    let limit = limit.min(PAGE_MAX);
    if limit == 0 {
        return Ok((Vec::new(), None));
    }

    let mut items = fetch(after, (limit + 1).min(PAGE_MAX)).await?;
    let more = match items.last() {
        Some(_) if items.len() > limit => true,
        Some(last) if items.len() == PAGE_MAX => !fetch(Some(place(last)), 1).await?.is_empty(),
        _ => false,
    };

    items.truncate(limit);
    let next = if more { items.last().map(place) } else { None };
    Ok((items, next))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A store that holds the numbers below `count`.
    async fn numbers(count: usize, after: Option<usize>, limit: usize) -> (Vec<usize>, Option<usize>) {
        let fetch = |after: Option<usize>, limit: usize| async move {
            let first = after.map_or(0, |after| after + 1);
            Ok((first..count).take(limit.min(PAGE_MAX)).collect())
        };
        page(after, limit, |number| *number, fetch).await.unwrap()
    }

    #[tokio::test]
    async fn a_page_names_its_end_only_when_more_follows() {
        assert_eq!(numbers(5, None, 2).await, (vec![0, 1], Some(1)));
        assert_eq!(numbers(5, Some(1), 2).await, (vec![2, 3], Some(3)));
        assert_eq!(numbers(5, Some(3), 2).await, (vec![4], None));
        assert_eq!(numbers(4, Some(1), 2).await, (vec![2, 3], None));
        assert_eq!(numbers(0, None, 2).await, (vec![], None));
    }

    #[tokio::test]
    async fn a_limit_of_zero_gives_an_empty_page() {
        assert_eq!(numbers(5, None, 0).await, (vec![], None));
    }

    #[tokio::test]
    async fn a_page_that_fills_the_bound_still_knows_its_end() {
        for (count, limit, next) in [
            (PAGE_MAX, PAGE_MAX, None),
            (PAGE_MAX + 1, usize::MAX, Some(PAGE_MAX - 1)),
            (PAGE_MAX, PAGE_MAX - 1, Some(PAGE_MAX - 2)),
        ] {
            let (items, found) = numbers(count, None, limit).await;
            assert_eq!((items.len(), found), (limit.min(PAGE_MAX), next));
        }
    }
}
