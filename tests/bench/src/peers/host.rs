//! Describes the machine, and reads the processor time of the bench with all that it has started.

use crate::{BenchResult, machine};
use std::fs;

/// Returns the cores, the memory and the system.
pub(super) fn description() -> BenchResult<String> {
    let field = |file: &str, name: &str| {
        let text = fs::read_to_string(file).ok()?;
        Some(text.lines().find_map(|line| line.strip_prefix(name))?.trim_matches([' ', '\t', ':', '"']).to_owned())
    };
    let cores = std::thread::available_parallelism()?;
    // Linux names no model on Arm.
    let model = field("/proc/cpuinfo", "model name").unwrap_or_else(|| std::env::consts::ARCH.to_owned());
    let memory = field("/proc/meminfo", "MemTotal").ok_or("/proc/meminfo has no total")?;
    let gib = memory.trim_end_matches(" kB").parse::<f64>()? / 1024.0 / 1024.0;
    let system = field("/etc/os-release", "PRETTY_NAME=").unwrap_or_else(|| "Linux".to_owned());
    Ok(format!("{cores} cores of {model}, {gib:.0} GiB, {system}"))
}

/// Returns the milliseconds that this process and its descendants have used: node, store, callers and workers.
pub(super) fn processor_ms() -> BenchResult<f64> {
    let mut parents = Vec::new();
    for entry in fs::read_dir("/proc")? {
        let Ok(pid) = entry?.file_name().to_string_lossy().parse::<u32>() else { continue };
        // The time of a process that has ended meanwhile is in that of its parent.
        let Ok(stat) = fs::read_to_string(format!("/proc/{pid}/stat")) else { continue };
        let parent = stat.rsplit_once(')').and_then(|(_, rest)| rest.split_whitespace().nth(1));
        parents.push((pid, parent.ok_or("a short stat")?.parse::<u32>()?));
    }
    let mut microseconds = 0.0;
    let mut open = vec![std::process::id()];
    while let Some(pid) = open.pop() {
        open.extend(parents.iter().filter(|(_, parent)| *parent == pid).map(|(child, _)| child));
        match machine::cpu_us_of(pid, &[]) {
            Ok(used) => microseconds += used,
            Err(error) if fs::exists(format!("/proc/{pid}"))? => return Err(error),
            Err(_) => {}
        }
    }
    Ok(microseconds / 1000.0)
}
