//! Runs one fuzz target under libFuzzer. `TRILBY_FUZZ_TARGET` selects the target, and libFuzzer
//! provides `main`.

#![no_main]

use std::{env, sync::LazyLock};

use peak_alloc::PeakAlloc;

/// Maximum heap memory that one input may use, in bytes. libFuzzer's own allocation limit cannot be
/// used, because it needs a sanitizer. The stable toolchain has no sanitizers.
const MAX_HEAP_BYTES: usize = 64 * 1024 * 1024;

#[global_allocator]
static HEAP: PeakAlloc = PeakAlloc;

#[expect(clippy::expect_used, reason = "libFuzzer's `main` accepts no error")]
static TARGET: LazyLock<trilby_fuzz::Target> = LazyLock::new(|| {
    let name = env::var("TRILBY_FUZZ_TARGET").unwrap_or_default();
    trilby_fuzz::target(&name).expect("TRILBY_FUZZ_TARGET must name a fuzz target")
});

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    HEAP.reset_peak_usage();
    let before = HEAP.current_usage();
    TARGET(input);
    let used = HEAP.peak_usage().saturating_sub(before);
    assert!(
        used <= MAX_HEAP_BYTES,
        "the input used {used} bytes of heap"
    );
});
