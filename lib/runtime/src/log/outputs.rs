//! Log destinations: stdout, stderr and files.

use std::io::{self, Write};

use super::{error::LogError, file::LogFile};
use crate::Flags;

/// A writer that copies every log line to all configured destinations.
pub(super) struct Outputs(Vec<Box<dyn Write + Send>>);

/// Opens the destinations in `--log-outputs` and `--log-file`, or stdout if both are empty.
pub(super) fn open(flags: &Flags) -> Result<Outputs, LogError> {
    let listed = flags.log_outputs.split(',').map(str::trim);
    let file = flags.log_file.iter().map(|path| path.to_string_lossy());
    let mut names: Vec<String> = listed
        .map(str::to_owned)
        .chain(file.map(Into::into))
        .collect();
    names.retain(|name| !name.is_empty());
    names.sort_unstable();
    names.dedup();
    if names.is_empty() {
        names.push("stdout".to_owned());
    }
    let outputs = names.iter().map(|name| output(name, flags));
    outputs.collect::<Result<_, _>>().map(Outputs)
}

fn output(name: &str, flags: &Flags) -> Result<Box<dyn Write + Send>, LogError> {
    Ok(match name {
        "stdout" => Box::new(io::stdout()),
        "stderr" => Box::new(io::stderr()),
        path => Box::new(LogFile::open(path.as_ref(), flags)?),
    })
}

impl Write for Outputs {
    /// Writes the line to every destination, even if one of them fails.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let results: Vec<_> = self
            .0
            .iter_mut()
            .map(|output| output.write_all(line))
            .collect();
        results.into_iter().collect::<io::Result<()>>()?;
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.iter_mut().try_for_each(Write::flush)
    }
}
