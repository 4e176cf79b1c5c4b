import Glibc
import KVPosix

/// The process's resource use so far, as the kernel reports it.
struct ProcessUsage {
    /// Processor time of all threads, user and system.
    let cpuSeconds: Double
    /// The bytes submitted for writing to disk.
    let bytesWritten: UInt64

    init() {
        var usage = rusage()
        getrusage(__rusage_who_t(RUSAGE_SELF.rawValue), &usage)
        let seconds = Double(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec)
        cpuSeconds = seconds + Double(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1_000_000
        bytesWritten = Self.field("write_bytes:", of: "/proc/self/io") ?? 0
    }

    /// Resets the peak of resident memory.
    static func restartPeak() {
        // If this fails, the peak covers the whole life of the process, which is still an upper bound.
        let descriptor = open("/proc/self/clear_refs", O_WRONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return }
        _ = write(descriptor, "5", 1)
        close(descriptor)
    }

    /// The peak resident memory since the last call to `restartPeak`.
    static var peakBytes: UInt64 { (field("VmHWM:", of: "/proc/self/status") ?? 0) * 1024 }

    static var residentBytes: UInt64 { (field("VmRSS:", of: "/proc/self/status") ?? 0) * 1024 }

    private static func field(_ name: String, of path: String) -> UInt64? {
        // Callers report 0 if the kernel does not provide the field.
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        let text = withUnsafeTemporaryAllocation(byteCount: 8192, alignment: 1) { buffer in
            // One read returns the whole /proc file.
            String(decoding: buffer.prefix(max(0, read(descriptor, buffer.baseAddress, buffer.count))), as: UTF8.self)
        }
        for line in text.split(separator: "\n") where line.hasPrefix(name) {
            return line.dropFirst(name.count).split(whereSeparator: { $0 == " " || $0 == "\t" }).first.flatMap {
                UInt64($0)
            }
        }
        return nil
    }
}

/// The disk space of a directory's files; files deleted during the scan are skipped.
func allocatedBytes(below directory: String) -> UInt64 {
    guard let names = try? PosixFileSystem().list(directory) else { return 0 }
    var sum: UInt64 = 0
    for name in names {
        let path = directory + "/" + name
        var status = stat()
        guard lstat(path, &status) == 0 else { continue }
        if status.st_mode & S_IFMT == S_IFREG { sum += UInt64(status.st_blocks) * 512 }
        if status.st_mode & S_IFMT == S_IFDIR { sum += allocatedBytes(below: path) }
    }
    return sum
}
