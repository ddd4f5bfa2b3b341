//! Sanitizes text for statuses and Events.

/// Truncates text that a tenant controls, and makes it safe to print on one line.
pub(crate) fn printable(text: &str) -> String {
    const MAX_CHARS: usize = 200;
    trilby_model::printable(text.trim(), MAX_CHARS)
}
