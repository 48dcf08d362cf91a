//! The files that describe the machine of a world: its devices, processors and host names.

use std::fmt::Write;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use nix::mount::{MsFlags, mount};

use super::{bind, mount_tmpfs, remount_read_only};
use crate::api::places::{FIRST_PROGRAM, NAME_FILES, ROOT, address, host_name, own_hosts};

/// The host devices that also exist in a simulation. The tracer answers reads of the random ones.
const DEVICES: [&str; 6] = ["null", "zero", "full", "random", "urandom", "tty"];
const LINKS: [(&str, &str); 5] = [
    ("fd", "/proc/self/fd"),
    ("stdin", "/proc/self/fd/0"),
    ("stdout", "/proc/self/fd/1"),
    ("stderr", "/proc/self/fd/2"),
    ("ptmx", "pts/ptmx"),
];

/// Content of nsswitch.conf. No name server is asked, except by resolvers that ignore this file.
const NAME_SERVICES: &str = "passwd: files\ngroup: files\nhosts: files\n";
/// Content of resolv.conf, for resolvers that ignore nsswitch.conf. Nothing listens at this address.
const NAME_SERVER: &str = "nameserver 127.0.0.1\noptions timeout:1 attempts:1\n";

/// The level, type and size of each cache of a processor. The last one is shared.
const CACHES: [(u8, &str, &str); 4] = [
    (1, "Data", "32K"),
    (1, "Instruction", "32K"),
    (2, "Unified", "1024K"),
    (3, "Unified", "16384K"),
];

/// Creates the simulation's /dev, while the host's is still reachable.
pub(super) fn make_devices(folder: &Path) -> io::Result<()> {
    mount_tmpfs(folder)?;
    for name in DEVICES {
        let device = Path::new("/dev").join(name);
        if device.exists() {
            File::create(folder.join(name))?;
            bind(&device, &folder.join(name))?;
            // That protects its mode and owner; a device can still be written.
            remount_read_only(&folder.join(name))?;
        }
    }
    for (name, target) in LINKS {
        symlink(target, folder.join(name))?;
    }
    let shared = folder.join("shm");
    fs::create_dir(&shared)?;
    mount_tmpfs(&shared)?;
    fs::set_permissions(shared, Permissions::from_mode(0o1777))?;
    let terminals = folder.join("pts");
    fs::create_dir(&terminals)?;
    let options = Some("newinstance,ptmxmode=666");
    // Few programs need terminals, and they report it if there are none.
    let _ = mount(Some("devpts"), &terminals, Some("devpts"), MsFlags::MS_NOSUID, options);
    Ok(())
}

/// Replaces the files that resolve names.
pub(super) fn make_names() -> io::Result<()> {
    let own = Path::new(ROOT).join("etc");
    fs::create_dir(&own)?;
    for (path, content) in NAME_FILES.into_iter().zip([&hosts(), NAME_SERVICES, NAME_SERVER]) {
        let path = Path::new(path);
        if path.exists() {
            let file = own.join(path.file_name().unwrap_or_default());
            fs::write(&file, content)?;
            bind(&file, path)?;
        } else {
            // Resolvers have defaults for a file that cannot be made.
            let _ = fs::write(path, content);
        }
    }
    Ok(())
}

fn hosts() -> String {
    let mut text = "127.0.0.1 localhost\n::1 ip6-localhost ip6-loopback\n".to_owned();
    if let Some(hosts) = own_hosts() {
        return text + &hosts.etc_hosts_lines();
    }
    for node in 0..u16::from(FIRST_PROGRAM) {
        let _ = writeln!(text, "{} {}", address(node), host_name(node));
    }
    text
}

/// A list such as `0-3`.
pub(crate) fn processor_list(processors: usize) -> String {
    if processors > 1 { format!("0-{}", processors - 1) } else { "0".to_owned() }
}

/// A range of processors as a hexadecimal bit mask in groups of 32, such as `f`.
pub(crate) fn processor_mask(first: usize, count: usize) -> String {
    let group = |group: usize| {
        let bits = (0..32).filter(|bit| (first..first + count).contains(&(group * 32 + bit)));
        bits.fold(0_u32, |mask, bit| mask | 1 << bit)
    };
    let last = (first + count - 1) / 32;
    let lower = (0..last).rev().map(|lower| format!(",{:08x}", group(lower)));
    format!("{:x}{}", group(last), lower.collect::<String>())
}

/// Makes a /sys with one package of processors, each a core of its own.
pub(super) fn make_processors(processors: usize) -> io::Result<()> {
    mount_tmpfs("/sys")?;
    let system = Path::new("/sys/devices/system");
    let write = |folder: &str, files: &[(&str, &str)]| {
        let folder = system.join(folder);
        fs::create_dir_all(&folder)?;
        files.iter().try_for_each(|(name, text)| fs::write(folder.join(name), format!("{text}\n")))
    };
    let all = &processor_list(processors);
    let all_mask = &processor_mask(0, processors);
    write("cpu", &[("possible", all), ("present", all), ("online", all), ("offline", "")])?;
    write("cpu", &[("kernel_max", "255"), ("isolated", "")])?;
    write("node", &[("possible", "0"), ("online", "0")])?;
    write("node/node0", &[("cpulist", all), ("cpumap", all_mask), ("distance", "10")])?;
    for processor in 0..processors {
        let own = &processor.to_string();
        let own_mask = &processor_mask(processor, 1);
        write(&format!("cpu/cpu{processor}"), &[("online", "1")])?;
        let topology = [
            ("physical_package_id", "0"),
            ("core_id", own),
            ("thread_siblings", own_mask),
            ("thread_siblings_list", own),
            ("core_cpus_list", own),
            ("core_siblings", all_mask),
            ("core_siblings_list", all),
            ("package_cpus_list", all),
        ];
        write(&format!("cpu/cpu{processor}/topology"), &topology)?;
        for (index, (level, kind, size)) in CACHES.into_iter().enumerate() {
            let is_shared = index == CACHES.len() - 1;
            let cache = [
                ("level", &*level.to_string()),
                ("type", kind),
                ("size", size),
                ("coherency_line_size", "64"),
                ("shared_cpu_list", if is_shared { all } else { own }),
                ("shared_cpu_map", if is_shared { all_mask } else { own_mask }),
            ];
            write(&format!("cpu/cpu{processor}/cache/index{index}"), &cache)?;
        }
    }
    remount_read_only("/sys".as_ref())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processors_are_written_as_linux_does() {
        assert_eq!([1, 4].map(processor_list), ["0", "0-3"]);
        assert_eq!([processor_mask(0, 4), processor_mask(3, 1)], ["f", "8"]);
        assert_eq!([processor_mask(0, 33), processor_mask(32, 1)], ["1,ffffffff", "1,00000000"]);
    }
}
