struct FailoverReport: Codable, BenchmarkReport {
    struct Trial: Codable {
        var round: Int
        /// The longest outage; nil if service did not resume in time.
        var gapMilliseconds: Double?
        var commandExit: Int32
        var failedRequests: Int
    }

    var rounds: [Trial]
    var medianMilliseconds: Double?
    var worstMilliseconds: Double?
    var writes: Int
    var acknowledged: Int
    var refused: Int
    var unknown: Int
    /// Acknowledged writes that are missing.
    var lost: Int
    /// Writes that were sent once but applied twice.
    var duplicated: Int
    /// Writes that were refused but applied.
    var refusedButThere: Int
    /// Keys that could not be read at the end.
    var unread: Int
    var failures: [String: UInt64]

    init(_ rounds: [Trial], _ probes: ProbeSource, _ check: CheckSource) {
        self.rounds = rounds
        let gaps = rounds.compactMap(\.gapMilliseconds).sorted()
        if !gaps.isEmpty, gaps.count == rounds.count {
            medianMilliseconds =
                gaps.count % 2 == 1
                ? gaps[gaps.count / 2] : (gaps[gaps.count / 2 - 1] + gaps[gaps.count / 2]) / 2
            worstMilliseconds = gaps.last
        }
        let outcomes = probes.outcomes
        writes = outcomes.count
        acknowledged = outcomes.count { $0 == .acknowledged }
        refused = outcomes.count { $0 == .refused }
        unknown = outcomes.count { $0 == .unknown || $0 == .underWay }
        (lost, duplicated, refusedButThere) = (0, 0, 0)
        for (number, outcome) in outcomes.enumerated() where check.isAnswered(number) {
            let value = check.values[number]
            if outcome == .acknowledged, value == nil { lost += 1 }
            if outcome == .refused, value != nil { refusedButThere += 1 }
            if let value, value != 1 { duplicated += 1 }
        }
        duplicated = max(duplicated, Int(probes.answeredTwice))
        unread = check.unansweredCount
        failures = probes.failures
    }

    var text: String {
        var lines = rounds.map { round in
            let gap = round.gapMilliseconds.map { "\(fixed($0, 1)) ms" } ?? "did not recover"
            return "round \(padded("\(round.round)", 3)): \(padded(gap, 12)); \(round.failedRequests) requests failed"
        }
        if let medianMilliseconds, let worstMilliseconds {
            lines.append("median \(fixed(medianMilliseconds, 1)) ms, worst \(fixed(worstMilliseconds, 1)) ms")
        }
        lines.append(
            "\(writes) writes: \(acknowledged) acknowledged, \(refused) refused, \(unknown) with unknown outcome; "
                + "\(lost) lost, \(duplicated) duplicated"
        )
        if refusedButThere > 0 { lines.append("\(refusedButThere) writes were refused but stored anyway") }
        if unread > 0 { lines.append("\(unread) keys could not be read at the end") }
        for (code, count) in failures.sorted(by: { $0.key < $1.key }) { lines.append("  failed: \(code) \(count)") }
        return lines.joined(separator: "\n")
    }
}
