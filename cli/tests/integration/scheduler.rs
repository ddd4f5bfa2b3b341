//! Tests of `trilby scheduler` with a real scheduler.

mod choices;
mod fixture;
mod interruptions;
mod workflows;
