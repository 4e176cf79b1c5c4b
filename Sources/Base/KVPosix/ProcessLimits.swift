import Glibc

/// The processors and the memory that this process may use, given its affinity and its control groups.
package struct ProcessLimits {
    private let read: (String) -> String

    /// `read` returns the text of a file under `/proc` or `/sys`, or an empty text if the file is missing.
    package init(read: @escaping (String) -> String) { self.read = read }

    /// The limits of the running process.
    package static var current: ProcessLimits {
        ProcessLimits { path in
            guard let file = fopen(path, "re") else { return "" }
            defer { fclose(file) }
            let bytes = [UInt8](unsafeUninitializedCapacity: 16 << 10) { buffer, count in
                count = buffer.baseAddress.map { fread($0, 1, buffer.count, file) } ?? 0
            }
            return String(decoding: bytes, as: UTF8.self)
        }
    }

    /// The number of usable processors, limited by the affinity mask and by cgroup CPU quotas.
    ///
    /// Fractional quotas are rounded up.
    package func processors(online: Int) -> Int {
        let quotas = groups(of: "cpu").compactMap { folder, isVersion2 -> Int? in
            let files = isVersion2 ? ["cpu.max"] : ["cpu.cfs_quota_us", "cpu.cfs_period_us"]
            let numbers = files.flatMap { self.numbers(in: "\(folder)/\($0)") }
            guard numbers.count == 2, numbers[0] > 0, numbers[1] > 0 else { return nil }
            return Int(clamping: (numbers[0] - 1) / numbers[1] + 1)
        }
        return max(1, quotas.reduce(min(online, affinity ?? online), min))
    }

    /// The usable memory: the installed amount, capped by the limits of all enclosing cgroups.
    package func memoryBytes(installed: UInt64) -> UInt64 {
        groups(of: "memory").flatMap { folder, isVersion2 -> [UInt64] in
            if isVersion2 { return numbers(in: "\(folder)/memory.max") + numbers(in: "\(folder)/memory.high") }
            // This limit also accounts for parent cgroups that are not visible inside a container.
            let inherited = field("hierarchical_memory_limit", in: "\(folder)/memory.stat").flatMap { UInt64($0) }
            return numbers(in: "\(folder)/memory.limit_in_bytes") + [inherited ?? .max]
        }.filter { $0 > 0 }.reduce(installed, min)
    }

    /// The memory that the process could still get, within the machine and all enclosing cgroups.
    ///
    /// The page cache counts as available. The result is `UInt64.max` if the system does not tell.
    package var availableBytes: UInt64 {
        let kibibytes = read("/proc/meminfo").utf8.split(separator: UInt8(ascii: "\n"))
            .first { $0.starts(with: "MemAvailable:".utf8) }
            .flatMap { Self.numbers(in: Substring($0)).first }
        return groups(of: "memory").compactMap { folder, isVersion2 -> UInt64? in
            let limits = isVersion2 ? ["memory.max", "memory.high"] : ["memory.limit_in_bytes"]
            guard let limit = limits.flatMap({ numbers(in: "\(folder)/\($0)") }).filter({ $0 > 0 }).min(),
                let usage = numbers(in: "\(folder)/\(isVersion2 ? "memory.current" : "memory.usage_in_bytes")").first
            else { return nil }
            let pageCache = ["active_file ", "inactive_file "]
                .compactMap { field((isVersion2 ? "" : "total_") + $0, in: "\(folder)/memory.stat") }
                .reduce(UInt64(0)) { $0 + (UInt64($1) ?? 0) }
            return limit - min(limit, usage - min(usage, pageCache))
        }.reduce(kibibytes.map { $0 << 10 } ?? .max, min)
    }

    /// The number of processors in the affinity mask, which also reflects a cpuset.
    private var affinity: Int? {
        field("Cpus_allowed:", in: "/proc/self/status")?.reduce(0) { $0 + ($1.hexDigitValue ?? 0).nonzeroBitCount }
    }

    /// The folders of the process's cgroup and all its ancestors.
    ///
    /// In a container, the process's own cgroup may appear as the root.
    private func groups(of controller: Substring) -> [(folder: String, isVersion2: Bool)] {
        read("/proc/self/cgroup").split(separator: "\n").flatMap { line -> [(folder: String, isVersion2: Bool)] in
            // Each line is `number:controllers:path`. In cgroup v2, the controllers field is empty.
            let parts = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard parts.count == 3, parts[1].isEmpty || parts[1].split(separator: ",").contains(controller) else {
                return []
            }
            let root: Substring = parts[1].isEmpty ? "/sys/fs/cgroup" : "/sys/fs/cgroup/\(controller)"
            let names = [root] + parts[2].split(separator: "/")
            return names.indices.map { (names[...$0].joined(separator: "/"), parts[1].isEmpty) }
        }
    }

    /// Reads the numbers in a file, skipping `max` and `-1`, which mean no limit.
    private func numbers(in path: String) -> [UInt64] { Self.numbers(in: read(path)[...]) }

    private static func numbers(in text: Substring) -> [UInt64] {
        text.split(whereSeparator: \.isWhitespace).compactMap { UInt64($0) }
    }

    private func field(_ name: String, in path: String) -> Substring? {
        let line = read(path).utf8.split(separator: UInt8(ascii: "\n")).first { $0.starts(with: name.utf8) }
        return line.flatMap { Substring($0).split(whereSeparator: \.isWhitespace).last }
    }
}
