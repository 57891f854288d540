//! A loop-mounted file system that tests can fill or power off.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

/// A mounted ext4 image.
pub(crate) struct Disk {
    image: PathBuf,
    pub(crate) mount: PathBuf,
    is_mounted: bool,
}

impl Disk {
    pub(crate) fn new(dir: &Path, bytes: u64) -> Self {
        let (image, mount) = (dir.join("image"), dir.join("mount"));
        File::create(&image).unwrap().set_len(bytes).unwrap();
        fs::create_dir(&mount).unwrap();
        run(Command::new("mkfs.ext4").args(["-q", "-m", "0"]).arg(&image));
        let mut disk = Self { image, mount, is_mounted: false };
        disk.mount();
        disk
    }

    pub(crate) fn mount(&mut self) {
        run(Command::new("mount").args(["-o", "loop"]).arg(&self.image).arg(&self.mount));
        self.is_mounted = true;
    }

    /// Simulates a power cut. Nothing reaches the disk after this, not even the journal.
    pub(crate) fn cut_power(&self) {
        // EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH. This uses Perl because the crate forbids the
        // unsafe code that an ioctl needs, and every Debian system has it.
        let script = "open(my $d, '<', $ARGV[0]) or die $!; my $how = pack('L', 2); \
                      ioctl($d, 0x8004587d, $how) or die \"shutdown: $!\"";
        run(Command::new("perl").args(["-e", script]).arg(&self.mount));
    }

    pub(crate) fn unmount(&mut self) {
        run(Command::new("umount").arg(&self.mount));
        self.is_mounted = false;
        // Other mount namespaces, such as those of a concurrent test's jobs, have copies of the mount, which keep
        // the file system alive. Removing the directory detaches them.
        fs::remove_dir(&self.mount).unwrap();
        fs::create_dir(&self.mount).unwrap();
        let deadline = Instant::now() + Duration::from_mins(1);
        while !Command::new("losetup")
            .arg("-j")
            .arg(&self.image)
            .output()
            .unwrap()
            .stdout
            .is_empty()
        {
            assert!(Instant::now() < deadline, "the loop device is still in use");
            std::thread::yield_now();
        }
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        if self.is_mounted {
            // After a failed assertion the mount may still be busy.
            let _best_effort = Command::new("umount").arg("--lazy").arg(&self.mount).status();
        }
    }
}

fn run(command: &mut Command) {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}: {errors}");
}
