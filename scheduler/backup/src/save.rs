//! Reads all jobs from the scheduler and writes them to a backup file.

use anyhow::{Context, Result};
use jiff::Timestamp;
use tonic::transport::Channel;
use trilby_proto::backup::v1::{ExportRequest, exports_client::ExportsClient};

use crate::{
    MAX_MESSAGE_BYTES, NewFile,
    format::{Encoder, Header},
    rpc::response,
};

/// The size of a backup so far.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    /// The number of jobs.
    pub jobs: u64,
    /// The size of the file.
    pub bytes: u64,
    /// An estimate of the final number of jobs, or 0 if there is none.
    pub expected_jobs: u64,
    /// The time of the data, if it comes from a replica that has no quorum.
    pub time: Option<Timestamp>,
}

/// Writes a backup that begins at `time` to `file`. Calls `report` after each batch of jobs. `pause`
/// is the ID of the scheduler's current pause, if it is paused. A backup of a volume gets the time
/// of its data instead of `time`.
///
/// # Errors
/// Fails if the scheduler fails or the file cannot be written. No file is left in that case.
pub async fn save(
    scheduler: Channel,
    request: ExportRequest,
    time: Timestamp,
    pause: Option<String>,
    mut file: NewFile,
    report: impl FnMut(Counts),
) -> Result<Counts> {
    let header = Header {
        time,
        pause: pause.unwrap_or_default(),
        ..Header::default()
    };
    let counts = export(scheduler, request, header, Some(&mut file), report).await?;
    file.commit().await?;
    Ok(counts)
}

/// Returns the size that a backup would have, and writes nothing.
///
/// # Errors
/// Fails if the scheduler fails.
pub async fn count(
    scheduler: Channel,
    request: ExportRequest,
    report: impl FnMut(Counts),
) -> Result<Counts> {
    export(scheduler, request, Header::default(), None, report).await
}

async fn export(
    scheduler: Channel,
    request: ExportRequest,
    mut header: Header,
    mut file: Option<&mut NewFile>,
    mut report: impl FnMut(Counts),
) -> Result<Counts> {
    const FAILURE: &str = "failed to read the jobs from the scheduler";
    let mut client = ExportsClient::new(scheduler).max_decoding_message_size(MAX_MESSAGE_BYTES);
    let batches = response(client.export(request)).await;
    let mut batches = batches.context(FAILURE)?.into_inner();
    let mut counts = Counts::default();
    let mut next = response(batches.message()).await.context(FAILURE)?;
    let first = next.as_ref().context(FAILURE)?;
    header.installation.clone_from(&first.installation);
    counts.time = first.time.map(Timestamp::from_second).transpose()?;
    header.time = counts.time.unwrap_or(header.time);
    let (mut encoder, header) = Encoder::new(&header);
    counts.bytes += write(&mut file, &header).await?;
    while let Some(batch) = next {
        counts.bytes += write(&mut file, &encoder.encode(&batch.jobs)?).await?;
        counts.jobs += batch.jobs.len() as u64;
        counts.expected_jobs = batch.expected_jobs;
        report(counts);
        next = response(batches.message()).await.context(FAILURE)?;
    }
    counts.bytes += write(&mut file, &encoder.finish()).await?;
    Ok(counts)
}

/// Appends to the file if there is one, and returns the number of bytes.
async fn write(file: &mut Option<&mut NewFile>, bytes: &[u8]) -> Result<u64> {
    if let Some(file) = file {
        file.write(bytes).await?;
    }
    Ok(bytes.len() as u64)
}
