/// Finds the revision to compact to, so that all versions within the retention period stay readable.
package struct RevisionAges: Sendable {
    private static let samplesPerPeriod: UInt64 = 10

    private var samples: [(time: UInt64, revision: Int64)] = []

    package init() {}

    /// Notes the current revision, and returns one that was current at least `period` ago; times are in nanoseconds.
    package mutating func note(_ revision: Int64, at now: UInt64, period: UInt64) -> Int64? {
        if samples.last.map({ now - $0.time >= period / Self.samplesPerPeriod }) ?? true {
            samples.append((now, revision))
        }
        guard let newest = samples.lastIndex(where: { now - $0.time >= period }) else { return nil }
        samples.removeFirst(newest)
        return samples[0].revision
    }
}
