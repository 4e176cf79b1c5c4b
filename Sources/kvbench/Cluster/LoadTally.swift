import Histogram

/// The counters of one load thread.
struct LoadTally {
    struct PerKind {
        var operations: UInt64 = 0
        /// The number of get and delete requests whose key did not exist.
        var absent: UInt64 = 0
        var latencies = Histogram<UInt64>(
            highestTrackableValue: 3_600_000_000_000,
            numberOfSignificantValueDigits: .three
        )
    }

    struct PerSecond {
        var operations: UInt64 = 0
        var failures: UInt64 = 0
        var latencies = Histogram<UInt64>(
            highestTrackableValue: 600_000_000_000,
            numberOfSignificantValueDigits: .two
        )
    }

    /// The statistics for each kind of request, in the same order as `kindNames` in the settings.
    var kinds: [PerKind]
    /// The statistics for each second; a request counts towards the second in which it was scheduled to be sent.
    var seconds: [PerSecond] = []
    /// Failed and unanswered requests, by error code.
    var failures: [String: UInt64] = [:]
    /// Requests that were due but never sent, because the cluster did not keep up.
    var unsent: UInt64 = 0
    var firstDue: UInt64 = .max
    var lastDone: UInt64 = 0

    private static let secondsMax = 3_600

    init(kindCount: Int) { kinds = (0..<kindCount).map { _ in PerKind() } }

    mutating func succeeded(_ kind: Int, isAbsent: Bool, second: Int, nanoseconds: UInt64) {
        kinds[kind].operations &+= 1
        if isAbsent { kinds[kind].absent &+= 1 }
        kinds[kind].latencies.record(nanoseconds)
        withSecond(second) {
            $0.operations &+= 1
            $0.latencies.record(nanoseconds)
        }
    }

    mutating func failed(_ code: String, second: Int) {
        failures[code, default: 0] += 1
        withSecond(second) { $0.failures &+= 1 }
    }

    @inline(__always)
    private mutating func withSecond(_ second: Int, _ change: (inout PerSecond) -> Void) {
        let index = min(max(0, second), Self.secondsMax - 1)
        while seconds.count <= index { seconds.append(PerSecond()) }
        change(&seconds[index])
    }

    mutating func add(_ other: LoadTally) {
        for index in kinds.indices {
            kinds[index].operations += other.kinds[index].operations
            kinds[index].absent += other.kinds[index].absent
            kinds[index].latencies.add(other.kinds[index].latencies)
        }
        while seconds.count < other.seconds.count { seconds.append(PerSecond()) }
        for (index, second) in other.seconds.enumerated() {
            seconds[index].operations += second.operations
            seconds[index].failures += second.failures
            seconds[index].latencies.add(second.latencies)
        }
        failures.merge(other.failures, uniquingKeysWith: +)
        unsent += other.unsent
        firstDue = min(firstDue, other.firstDue)
        lastDone = max(lastDone, other.lastDone)
    }
}
