//! Reads all etcd keys that have a given prefix, and limits the cost of each request.
//!
//! etcd limits a range request by the number of keys, not by bytes. It also visits every key in the
//! range to count the keys, regardless of the limit (`server/mvcc/index.go`). A plain cursor
//! therefore produces responses of gigabytes and takes quadratic time. [`Paginator`] adapts the
//! limit to the size of the values. It also shortens the range to the keys near the cursor.

/// The number of keys in the first page, when the size of the values is still unknown.
const FIRST_LIMIT: usize = 8;
/// The factor by which the limit can grow from one page to the next.
const GROWTH: usize = 8;
/// The intended size of a page, in bytes.
const PAGE_BYTES: usize = 8 * 1024 * 1024;
/// Maximum number of pages in a range. A range with more pages is narrowed.
const MAX_PAGES_IN_RANGE: usize = 8;
/// Number of consecutive times that the key range is widened slowly, by removing one byte from its
/// key prefix. After that, the number of removed bytes starts to double.
const SHORT_STEPS: u32 = 3;

/// The parameters of one range request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PageRequest {
    /// The first key, inclusive.
    pub start: Vec<u8>,
    /// The end of the range, exclusive.
    pub end: Vec<u8>,
    /// The maximum number of keys to return; at least 1.
    pub limit: usize,
}

/// A summary of the response to a [`PageRequest`].
#[derive(Clone, Copy, Debug)]
pub struct PageSummary<'k> {
    /// The first and last keys returned, or `None` if the response contains the whole range.
    pub truncated: Option<(&'k [u8], &'k [u8])>,
    /// The number of keys in the range, including those omitted because of the limit.
    pub count: usize,
    /// The size of the largest returned entry (key plus value), in bytes; 0 for an empty page.
    pub largest: usize,
}

/// The position of a paginated read.
#[derive(Debug)]
pub struct Paginator {
    prefix_length: usize,
    /// Key prefix of the current range. The range excludes the keys before `start`.
    subtree: Vec<u8>,
    start: Option<Vec<u8>>,
    limit: usize,
    max_limit: usize,
    /// The number of consecutive requests that reached the end of their range.
    exhausted: u32,
}

// === impl Paginator ===

impl Paginator {
    /// Starts to read the keys that begin with `prefix`, at most `max_keys` per page. `prefix` must
    /// not be empty.
    pub fn new(prefix: &str, max_keys: usize) -> Self {
        let max_limit = max_keys.max(1);
        Self {
            prefix_length: prefix.len(),
            subtree: prefix.into(),
            start: Some(prefix.into()),
            limit: FIRST_LIMIT.min(max_limit),
            max_limit,
            exhausted: 0,
        }
    }

    /// Returns the next request, or `None` if all keys have been read.
    pub fn request(&self) -> Option<PageRequest> {
        Some(PageRequest {
            start: self.start.clone()?,
            end: prefix_end(&self.subtree),
            limit: self.limit,
        })
    }

    /// Moves the read position to the end of `page`, which is the response to the current request.
    pub fn advance(&mut self, page: PageSummary<'_>) {
        match page.truncated {
            Some((first, last)) => self.continue_after(first, last, page.count),
            None => self.widen(),
        }
        if let Some(fitting) = PAGE_BYTES.checked_div(page.largest) {
            self.limit = fitting.min(self.limit * GROWTH).clamp(1, self.max_limit);
        }
    }

    /// Reduces the number of keys per page after a response was too large. Returns false if that
    /// number is already 1.
    pub fn shrink(&mut self) -> bool {
        let previous = self.limit;
        self.limit = (self.limit / GROWTH).clamp(1, FIRST_LIMIT);
        self.limit < previous
    }

    fn continue_after(&mut self, first: &[u8], last: &[u8], count: usize) {
        self.start = Some([last, &[0]].concat());
        self.exhausted = 0;
        if count > self.max_limit * MAX_PAGES_IN_RANGE && first != last {
            let common = first.iter().zip(last).take_while(|(a, b)| a == b).count();
            self.subtree = last[..common].to_vec();
        }
    }

    fn widen(&mut self) {
        if self.subtree.len() <= self.prefix_length {
            self.start = None;
            return;
        }
        self.start = Some(prefix_end(&self.subtree));
        let step = 2_usize.saturating_pow(self.exhausted.saturating_sub(SHORT_STEPS));
        let length = self.subtree.len().saturating_sub(step);
        self.subtree.truncate(length.max(self.prefix_length));
        self.exhausted += 1;
    }
}

/// Returns the first key after all keys that start with `prefix`.
pub fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    while end.pop_if(|last| *last == u8::MAX).is_some() {}
    if let Some(last) = end.last_mut() {
        *last += 1;
    }
    end
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rstest::rstest;

    use super::*;

    const MIB: usize = 1024 * 1024;

    /// The result and the cost of a complete read.
    #[derive(Default)]
    struct Read {
        keys: Vec<Vec<u8>>,
        visited: usize,
        largest_page: usize,
    }

    /// Simulates a paginated read of the prefix `jobs/`. `stored` holds the sorted keys, and each
    /// value has `size` bytes.
    fn read(stored: &[Vec<u8>], size: usize, max_keys: usize) -> Read {
        let mut paginator = Paginator::new("jobs/", max_keys);
        let mut read = Read::default();
        while let Some(PageRequest { start, end, limit }) = paginator.request() {
            let position = |bound: &Vec<u8>| stored.partition_point(|key| key < bound);
            let range = &stored[position(&start)..position(&end)];
            let page = &range[..range.len().min(limit)];
            read.keys.extend_from_slice(page);
            read.visited += range.len();
            read.largest_page = read.largest_page.max(page.len() * size);
            paginator.advance(PageSummary {
                truncated: (range.len() > limit).then(|| (&*page[0], &*page[limit - 1])),
                count: range.len(),
                largest: if page.is_empty() { 0 } else { size },
            });
        }
        read
    }

    fn keys(count: u64, name: fn(u64) -> String) -> Vec<Vec<u8>> {
        let key = |number| format!("jobs/app||shop||cart||{}", name(number)).into_bytes();
        let mut keys: Vec<_> = (0..count).map(key).collect();
        keys.sort();
        keys
    }

    /// Checks that etcd visits each key fewer than 100 times on average. With a plain cursor, the
    /// average would be 1,000.
    #[rstest]
    #[case::decimal(|number: u64| number.to_string())]
    #[case::random(|number: u64| format!("{:016x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15)))]
    fn the_cost_in_etcd_is_not_quadratic(#[case] name: fn(u64) -> String) {
        let stored = keys(200_000, name);
        let read = read(&stored, 100, 100);
        assert_eq!(read.keys, stored);
        let visits = read.visited / stored.len();
        assert!(visits < 100, "{visits} visits per key");
    }

    #[test]
    fn pages_of_large_values_have_few_keys() {
        let read = read(&keys(600, |number| number.to_string()), 4 * MIB, 1000);
        assert_eq!(read.keys.len(), 600);
        assert!(read.largest_page <= 32 * MIB);
    }

    proptest! {
        #[test]
        fn every_key_is_read_once_and_in_order(
            names in prop::collection::btree_set(
                prop::collection::vec(prop::sample::select(&[0, b'a', b'b', 255][..]), 0..9),
                0..300,
            ),
            max_keys in 1_usize..6,
        ) {
            let expected: Vec<_> = names.iter().map(|name| [b"jobs/", &name[..]].concat()).collect();
            let stored = [&[b"jobs".to_vec()], &expected[..], &[b"jobs0".to_vec()]].concat();
            prop_assert_eq!(read(&stored, 1, max_keys).keys, expected);
        }
    }
}
