use std::{
    net::IpAddr,
    time::{Duration, Instant},
};

use proptest::prelude::*;
use trilby_proxy_core::{
    age::lifetime,
    limits::{Bounds, LimitExceeded, Limits},
    token::Tokens,
};

use crate::pool::now;

const GRACE: Duration = Duration::from_mins(1);

fn tokens(text: &str, now: Instant) -> Tokens {
    let mut tokens = Tokens::new(GRACE);
    tokens.replace(text, now);
    tokens
}

#[test]
fn every_line_is_a_token() {
    let now = now();
    let tokens = tokens("new\n\n old \n", now);
    for (presented, valid) in [
        ("new", true),
        ("old", true),
        ("", false),
        ("ne", false),
        ("newer", false),
    ] {
        assert_eq!(
            tokens.accepts(presented.as_bytes(), now),
            valid,
            "{presented}"
        );
    }
}

#[test]
fn replaced_token_is_valid_during_grace_period() {
    let now = now();
    let mut tokens = tokens("old", now);
    tokens.replace("new", now);
    assert!(tokens.accepts(b"new", now) && tokens.accepts(b"old", now));
    assert!(!tokens.accepts(b"old", now + GRACE));
    assert!(tokens.accepts(b"new", now + GRACE));
    tokens.replace("new", now + GRACE / 2);
    assert!(
        !tokens.accepts(b"old", now + GRACE),
        "reloading the same tokens does not extend the grace period"
    );
}

#[test]
fn empty_token_set_rejects_empty_token() {
    let now = now();
    let tokens = tokens("\n", now);
    assert!(tokens.is_empty() && !tokens.accepts(b"", now));
}

#[test]
fn debug_output_hides_tokens() {
    let output = format!("{:?}", tokens("hunter2", now()));
    assert!(!output.contains("hunter2"), "{output}");
}

#[test]
fn limits_apply_per_client() {
    let mut limits = Limits::new(Bounds {
        connections: 2,
        requests: 1,
    });
    let noisy = IpAddr::from([10, 0, 0, 1]);
    let quiet = IpAddr::from([10, 0, 0, 2]);
    assert_eq!(
        (limits.connect(noisy), limits.connect(noisy)),
        (Ok(()), Ok(()))
    );
    assert_eq!(limits.connect(noisy), Err(LimitExceeded("connections")));
    assert_eq!(
        (limits.begin(noisy, "/"), limits.begin(noisy, "/")),
        (Ok(()), Err(LimitExceeded("requests")))
    );
    assert_eq!(
        (limits.connect(quiet), limits.begin(quiet, "/")),
        (Ok(()), Ok(()))
    );
    limits.end(noisy);
    assert_eq!(limits.begin(noisy, "/"), Ok(()));
    limits.end(quiet);
    limits.disconnect(quiet);
    assert_eq!(limits.clients(), 1, "a client without usage is removed");
}

proptest! {
    #[test]
    fn lifetime_is_within_ten_percent_of_max_age(seconds in 1u64..100_000, random: u64) {
        let max_age = Duration::from_secs(seconds);
        let life = lifetime(max_age, random).unwrap();
        prop_assert!(life >= max_age.mul_f64(0.9) && life <= max_age.mul_f64(1.1));
    }
}

#[test]
fn zero_max_age_means_no_limit() {
    assert_eq!(lifetime(Duration::ZERO, 5), None);
}
