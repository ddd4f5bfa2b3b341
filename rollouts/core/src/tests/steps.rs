//! Tests the steps of a round one at a time.

mod attempt;
mod gates;
mod obstacle;
mod restart;
mod scene;
mod slots;
