//! Reads the log of a container. Lines are filtered as they arrive, so that a search can cover more
//! text than a response may hold.

use std::collections::VecDeque;
use std::pin::pin;

use futures::{AsyncBufReadExt, AsyncReadExt};
use k8s_openapi::api::core::v1::Pod;
use kube::api::LogParams;
use kube::{Api, Client};
use trilby_check_core::{LogRequest, PodRequest};
use trilby_runtime::BoxError;

/// Maximum length of a line, in bytes. The rest of a longer line is skipped.
const MAX_LINE_BYTES: u64 = 16 << 10;

/// Returns the newest selected lines that fit into `limit` bytes.
pub(crate) async fn read(
    client: &Client,
    request: &PodRequest,
    log: &LogRequest,
    limit: usize,
) -> Result<String, BoxError> {
    let pods = Api::<Pod>::namespaced(client.clone(), &request.namespace);
    let params = LogParams {
        container: Some(log.container.clone()),
        tail_lines: Some(log.tail_lines().into()),
        previous: log.is_previous,
        timestamps: true,
        ..LogParams::default()
    };
    let mut stream = pin!(pods.log_stream(&request.pod, &params).await?);
    let mut selected = VecDeque::new();
    let mut piece = Vec::new();
    let mut is_line_start = true;
    loop {
        piece.clear();
        let mut limited = stream.as_mut().take(MAX_LINE_BYTES);
        if limited.read_until(b'\n', &mut piece).await? == 0 {
            return Ok(String::from_utf8(selected.into())?);
        }
        let text = String::from_utf8_lossy(&piece);
        if is_line_start && log.selects(&text) {
            push(&mut selected, text.trim_end_matches('\n'), limit);
        }
        is_line_start = piece.ends_with(b"\n");
    }
}

/// Appends `line`, and removes the oldest lines until `lines` fits into `limit` bytes.
fn push(lines: &mut VecDeque<u8>, line: &str, limit: usize) {
    lines.extend(line.as_bytes());
    lines.push_back(b'\n');
    while lines.len() > limit {
        let end = lines.iter().position(|byte| *byte == b'\n');
        lines.drain(..end.map_or(lines.len(), |end| end + 1));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_newest_lines_that_fit() {
        let mut lines = VecDeque::new();
        for line in ["first", "second", "third"] {
            push(&mut lines, line, 14);
        }
        assert_eq!(lines, b"second\nthird\n");
    }
}
