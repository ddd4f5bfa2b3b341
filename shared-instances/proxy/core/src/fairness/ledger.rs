//! Divides a budget of bytes among clients.

use std::{
    collections::HashMap,
    net::IpAddr,
    time::{Duration, Instant},
};

/// A client that has released nothing for this long no longer counts against the others.
const STALL_TIME: Duration = Duration::from_secs(2);

/// The bytes that each client holds.
///
/// A client may hold as much as remains free. One client therefore gets half of the budget, two get a
/// third each, and some room always remains for another.
#[derive(Debug)]
pub struct Ledger {
    budget: u64,
    total: u64,
    accounts: HashMap<IpAddr, Account>,
}

#[derive(Debug)]
struct Account {
    bytes: u64,
    progressed: Instant,
}

impl Ledger {
    /// Creates an empty ledger with a budget in bytes.
    pub fn new(budget: u64) -> Self {
        Self {
            budget,
            total: 0,
            accounts: HashMap::new(),
        }
    }

    /// Returns true if `client` holds any bytes.
    pub fn is_used_by(&self, client: IpAddr) -> bool {
        self.accounts.contains_key(&client)
    }

    /// Returns true if `client` may take `bytes` more. A client that holds nothing may exceed the
    /// budget with one call, so that a call of any size gets its turn.
    pub fn has_room(&self, client: IpAddr, bytes: u64, now: Instant) -> bool {
        if let Some(account) = self.accounts.get(&client) {
            return account.bytes.saturating_add(bytes) <= self.budget.saturating_sub(self.total);
        }
        let accounts = self.accounts.values();
        let moving = accounts.filter(|account| now.duration_since(account.progressed) < STALL_TIME);
        self.total < self.budget || moving.map(|account| account.bytes).sum::<u64>() < self.budget
    }

    /// Records that `client` holds `bytes` more, and returns the amount to release later. A client's
    /// claim about a size therefore never takes more than its share.
    pub fn take(&mut self, client: IpAddr, bytes: u64, now: Instant) -> u64 {
        let bytes = bytes.clamp(1, self.budget / 2);
        let account = self.accounts.entry(client).or_insert(Account {
            bytes: 0,
            progressed: now,
        });
        account.bytes += bytes;
        self.total += bytes;
        bytes
    }

    /// Releases an amount that [`Self::take`] has returned.
    pub fn release(&mut self, client: IpAddr, bytes: u64, now: Instant) {
        let Some(account) = self.accounts.get_mut(&client) else {
            return;
        };
        account.bytes -= bytes;
        account.progressed = now;
        self.total -= bytes;
        if account.bytes == 0 {
            self.accounts.remove(&client);
        }
    }
}
