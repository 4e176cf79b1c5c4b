import Glibc
import KVPosix

/// A sample of the disk space, memory and descriptors available to this process.
struct HostReadings: Sendable, Equatable {
    struct Disk: Sendable, Equatable {
        /// The disk's use: `data` or `log`.
        var location: String
        var free: UInt64
        var size: UInt64
    }

    var disks: [Disk] = []
    var residentBytes: UInt64 = 0
    /// The cgroup's limit, or else the machine's memory.
    var memoryLimitBytes: UInt64 = 0
    var virtualBytes: UInt64 = 0
    var openDescriptors = 0
    var descriptorsMax = 0
    var threads = 0

    /// Takes a sample, which may block on a slow disk.
    static func take(_ locations: [(name: String, path: String)]) -> HostReadings {
        var found = HostReadings()
        for location in locations {
            var disk = statvfs()
            guard statvfs(location.path, &disk) == 0 else { continue }
            let unit = UInt64(disk.f_frsize)
            found.disks.append(
                Disk(location: location.name, free: UInt64(disk.f_bavail) * unit, size: UInt64(disk.f_blocks) * unit)
            )
        }
        found.residentBytes = HostProcess.residentBytes
        found.memoryLimitBytes = memoryLimit
        found.virtualBytes = HostProcess.virtualBytes
        found.openDescriptors = HostProcess.openDescriptors
        found.descriptorsMax = HostProcess.descriptorsMax
        found.threads = HostProcess.threads
        return found
    }

    /// The smaller of the cgroup limit and the machine's memory.
    static var memoryLimit: UInt64 {
        let machine = UInt64(max(0, sysconf(Int32(_SC_PHYS_PAGES)))) * UInt64(max(0, sysconf(Int32(_SC_PAGESIZE))))
        return ProcessLimits.current.memoryBytes(installed: machine)
    }
}
