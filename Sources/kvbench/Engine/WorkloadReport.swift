struct WorkloadReport: Codable, BenchmarkReport {
    var workload: String
    var threads: Int
    var operations: UInt64
    var seconds: Double
    var opsPerSecond: Double
    var microsecondsPerOp: Double
    var megabytesPerSecond: Double
    /// The number of keys found; nil if the workload looks up none.
    var found: UInt64?
    /// The CPU time used, including that of background threads.
    var cpuSeconds: Double
    var peakRSSBytes: UInt64
    /// The bytes that the process wrote to disk.
    var bytesWritten: UInt64
    /// The tablet's size on disk after the workload.
    var finalBytes: UInt64
    var p50Microseconds: Double
    var p99Microseconds: Double
    var p999Microseconds: Double
    var maxMicroseconds: Double
    /// The time that writers spent waiting for flushes to catch up, summed over all threads.
    var stallSeconds: Double
    /// Additional measurements that are specific to this workload.
    var more: [String: Double] = [:]

    /// The report as two lines: the first in db_bench's format, the second with additional measurements.
    var text: String {
        var first = "\(filled(workload, 18)): "
        first += "\(fixed(microsecondsPerOp, 3, 11)) micros/op \(fixed(opsPerSecond, 0, 9)) ops/sec "
        first += "\(fixed(seconds, 3)) seconds \(operations) operations; \(fixed(megabytesPerSecond, 1, 7)) MB/s"
        if let found { first += " (\(found) of \(operations) found)" }
        var second =
            "    threads \(threads)  cpu \(fixed(cpuSeconds, 2)) s  peak rss \(fixed(megabytes(peakRSSBytes), 1)) MB  "
        second += "written \(fixed(megabytes(bytesWritten), 1)) MB  size \(fixed(megabytes(finalBytes), 1)) MB  "
        second +=
            "p50 \(fixed(p50Microseconds, 2))  p99 \(fixed(p99Microseconds, 2))  p99.9 \(fixed(p999Microseconds, 2))  "
        second += "max \(fixed(maxMicroseconds, 0)) us  stalled \(fixed(stallSeconds, 3)) s"
        for (name, value) in more.sorted(by: { $0.key < $1.key }) { second += "  \(name) \(fixed(value, 4))" }
        return first + "\n" + second
    }

    private func megabytes(_ bytes: UInt64) -> Double { Double(bytes) / 1_048_576 }
}
