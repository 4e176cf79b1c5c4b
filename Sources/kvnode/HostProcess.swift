import Glibc
import KVNodeCore
import KVPosix
import KVRedisCommands

/// Reads the environment; call this before other threads start.
func environmentVariables() -> [String: String] {
    var found: [String: String] = [:]
    var next = environ
    while let entry = next.pointee {
        let pair = String(cString: entry).split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        if pair.count == 2 { found[String(pair[0])] = String(pair[1]) }
        next += 1
    }
    return found
}

/// Process-wide setup and resource usage.
enum HostProcess {
    /// Raises the limit on open files to its maximum, and ignores SIGPIPE.
    static func prepare() {
        signal(SIGPIPE, SIG_IGN)
        var limit = rlimit()
        let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        guard getrlimit(resource, &limit) == 0, limit.rlim_cur < limit.rlim_max else { return }
        limit.rlim_cur = limit.rlim_max
        // If this fails, the lower limit stays, and connections beyond it are refused.
        _ = setrlimit(resource, &limit)
    }

    /// If running as root, switches to the directory's owner, so that the node can open the new files later.
    /// - Throws: `NodeError` if the switch fails.
    static func becomeOwner(of directory: String) throws {
        var status = stat()
        // A missing directory is reported later, when it is opened.
        guard geteuid() == 0, stat(directory, &status) == 0, status.st_uid != 0 else { return }
        guard setgroups(0, nil) == 0, setgid(status.st_gid) == 0, setuid(status.st_uid) == 0 else {
            throw NodeError(
                "\(directory) belongs to user \(status.st_uid), and this process cannot switch to that user (\(String(cString: strerror(errno)))): run it as"
                    + " that user"
            )
        }
    }

    /// Runs this program again with the same arguments and process id, so that no supervisor is needed.
    /// - Throws: `NodeError` if the program cannot be started.
    static func runAgain() throws {
        // Libraries open some descriptors without close-on-exec. The number of a closed descriptor only causes an error.
        for name in (try? PosixFileSystem().list("/proc/self/fd")) ?? [] {
            if let descriptor = Int32(name), descriptor > STDERR_FILENO { _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC) }
        }
        // A program inherits ignored signals, and the mask of this worker thread, which blocks all signals.
        for number in [SIGTERM, SIGINT] { signal(number, SIG_DFL) }
        var none = sigset_t()
        sigemptyset(&none)
        pthread_sigmask(SIG_SETMASK, &none, nil)
        // The real path keeps the name of the process. It does not exist if an upgrade has replaced the file.
        if let path = realpath("/proc/self/exe", nil) { execv(path, CommandLine.unsafeArgv) }
        execv("/proc/self/exe", CommandLine.unsafeArgv)
        throw NodeError(
            "cannot restart in the recovered cluster (\(String(cString: strerror(errno)))): start the node again"
        )
    }

    /// Renames a process that `runAgain` had to start as `exe`, so that `ps` and `pgrep` find it.
    static func restoreName() {
        let descriptor = open("/proc/self/comm", O_RDWR | O_CLOEXEC)
        guard descriptor >= 0 else { return }
        defer { close(descriptor) }
        var name = [UInt8](repeating: 0, count: 16)
        let count = read(descriptor, &name, 16)
        if name.prefix(max(0, count)).elementsEqual("exe\n".utf8) { _ = write(descriptor, "kvnode", 6) }
    }

    /// The number of processors that the process may use.
    static let processors = ProcessLimits.current.processors(online: sysconf(Int32(_SC_NPROCESSORS_ONLN)))

    /// Processor time used so far, in nanoseconds.
    static var processorNanoseconds: UInt64 {
        var time = timespec()
        guard clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &time) == 0 else { return 0 }
        return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
    }

    /// Memory that is resident now, in bytes.
    static var residentBytes: UInt64 { memoryBytes(inField: 1) }

    /// Address space, in bytes.
    static var virtualBytes: UInt64 { memoryBytes(inField: 0) }

    /// Reads one of the page counts in `/proc/self/statm`; 0 if the file cannot be read.
    private static func memoryBytes(inField index: Int) -> UInt64 {
        guard let file = fopen("/proc/self/statm", "r") else { return 0 }
        defer { fclose(file) }
        var bytes = [UInt8](repeating: 0, count: 256)
        let count = fread(&bytes, 1, bytes.count, file)
        let field = bytes.prefix(count).split(separator: UInt8(ascii: " ")).dropFirst(index).first ?? []
        return (UInt64(String(decoding: field, as: UTF8.self)) ?? 0) * UInt64(max(0, sysconf(Int32(_SC_PAGESIZE))))
    }

    /// Memory and processor time, for INFO.
    static var usage: ProcessUsage {
        var usage = rusage()
        let isKnown = getrusage(__rusage_who_t(RUSAGE_SELF.rawValue), &usage) == 0
        let resident = residentBytes
        let microseconds = { (time: timeval) in UInt64(time.tv_sec) * 1_000_000 + UInt64(time.tv_usec) }
        return ProcessUsage(
            residentBytes: resident,
            // `ru_maxrss` is in KiB, and can lag behind the current resident size.
            residentBytesPeak: max(resident, isKnown ? UInt64(usage.ru_maxrss) * 1_024 : 0),
            userMicroseconds: isKnown ? microseconds(usage.ru_utime) : 0,
            systemMicroseconds: isKnown ? microseconds(usage.ru_stime) : 0
        )
    }

    static var openDescriptors: Int {
        // Since Linux 6.2, the directory's size is the number of open descriptors. That avoids listing thousands of
        // open SSTables.
        var status = stat()
        if stat("/proc/self/fd", &status) == 0, status.st_size > 0 { return Int(status.st_size) }
        guard let directory = opendir("/proc/self/fd") else {
            // Listing the open descriptors needs one more descriptor. EMFILE therefore means that all descriptors are
            // in use.
            return errno == EMFILE ? descriptorsMax : 0
        }
        // Excludes the directory's own descriptor.
        return max(0, entryCount(closing: directory) - 1)
    }

    /// How many descriptors may be open.
    static var descriptorsMax: Int {
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 else { return 0 }
        return Int(clamping: limit.rlim_cur)
    }

    static var threads: Int { opendir("/proc/self/task").map(entryCount) ?? 0 }

    /// The number of entries in a directory, without "." and "..".
    private static func entryCount(closing directory: OpaquePointer) -> Int {
        defer { closedir(directory) }
        var count = 0
        while readdir(directory) != nil { count += 1 }
        return max(0, count - 2)
    }
}
