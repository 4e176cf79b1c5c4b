/// Schedules one thread's operations, and counts their outcomes.
struct LoadMeter {
    private(set) var tally: LoadTally
    private let begin: UInt64
    private let measureFrom: UInt64
    private let end: UInt64
    private let giveUpAt: UInt64
    private let interval: Double?
    private var issued: UInt64 = 0
    private let issuedMax: UInt64

    /// Creates the meter for one thread; `begin` is the start time that all threads share.
    init(_ settings: LoadSettings, thread: Int, begin: UInt64) {
        tally = LoadTally(kindCount: settings.kindNames.count)
        let (own, count) = (UInt64(thread), UInt64(settings.threads))
        let warmup = settings.requests == nil ? UInt64(settings.warmupSeconds * 1e9) : 0
        measureFrom = begin + warmup
        end = settings.requests == nil ? measureFrom + UInt64(settings.seconds * 1e9) : .max
        giveUpAt = end == .max ? .max : end + UInt64(settings.timeoutSeconds * 1e9)
        issuedMax = settings.requests.map { $0 / count + (own < $0 % count ? 1 : 0) } ?? .max
        interval = settings.rate.map { 1e9 * Double(count) / $0 }
        // Staggers the threads' schedules.
        self.begin = begin + UInt64((interval ?? 0) * Double(own) / Double(count))
    }

    @inline(__always)
    mutating func nextDue(_ now: UInt64) -> UInt64? {
        guard issued < issuedMax else { return nil }
        // In a closed loop, nothing is due before `begin`, because earlier operations would not be counted.
        guard let interval else { return now < end ? max(now, begin) : nil }
        let due = begin + UInt64(Double(issued) * interval)
        // Keep sending overdue operations after the run has ended, but for no longer than the request timeout.
        guard due < end, now < giveUpAt else {
            if due < end { tally.unsent = UInt64(max(0, Double(end - due) / interval)) }
            return nil
        }
        return due
    }

    @inline(__always)
    mutating func operationIssued() { issued += 1 }

    /// Records a successful request; `kind` is an index into `LoadSettings.kindNames`.
    @inline(__always)
    mutating func succeeded(_ request: IssuedRequest, kind: Int, isAbsent: Bool, now: UInt64) {
        guard let second = noteEnd(of: request, now) else { return }
        tally.succeeded(
            kind,
            isAbsent: isAbsent,
            second: second,
            nanoseconds: now > request.due ? now - request.due : 0
        )
    }

    mutating func failed(_ request: IssuedRequest, code: String, now: UInt64) {
        guard let second = noteEnd(of: request, now) else { return }
        tally.failed(code, second: second)
    }

    /// Returns the second in which the request was due, or nil if it belongs to the warm-up.
    @inline(__always)
    private mutating func noteEnd(of request: IssuedRequest, _ now: UInt64) -> Int? {
        guard request.due >= measureFrom else { return nil }
        tally.firstDue = min(tally.firstDue, request.due)
        tally.lastDone = max(tally.lastDone, now)
        return Int((request.due - measureFrom) / 1_000_000_000)
    }
}

/// A request source that records its results for the report of `kvbench cluster`.
protocol MeteredSource: RequestSource {
    var meter: LoadMeter { get }
}
