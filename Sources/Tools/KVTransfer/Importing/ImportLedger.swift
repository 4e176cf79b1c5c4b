import KVBase
import KVClient
import NIOCore

/// Tracks every record from the oldest unacknowledged one to the newest admitted one, without a clock or I/O.
///
/// | state    | event                                     | next state                                        |
/// |----------|-------------------------------------------|---------------------------------------------------|
/// | waiting  | the key's previous record is settled      | ready                                             |
/// | ready    | `take`                                    | inFlight                                          |
/// | inFlight | `acknowledge`                             | acknowledged; the key's next record becomes ready |
/// | inFlight | `reject`                                  | rejected; the key's next record becomes ready     |
/// | inFlight | `fail` (no effect, or an unknown outcome) | delayed                                           |
/// | inFlight | `rephrase`, `detachFirstPart`             | ready                                             |
/// | delayed  | the delay has passed                      | ready                                             |
///
/// A record is settled once it is acknowledged or rejected. Only one record per key is in flight, so a retry never
/// overwrites a newer value. `inFlightMax` limits the unsettled records, and `spanMax` limits all tracked records.
struct ImportLedger {
    enum State: Equatable {
        case waiting
        case ready
        case inFlight
        case delayed
        case acknowledged
        case rejected
    }

    private struct Entry {
        var record: Record
        var state: State
        var attempts = 0
        /// The next record with the same key, which waits for this one.
        var successor: UInt64?
        /// The checkpoint that applies once this record and all earlier ones are settled.
        let mark: Mark
    }

    /// A checkpoint, which tells a resumed import how many records to skip.
    struct Mark: Equatable {
        /// How many records from the start of the input were acknowledged or refused.
        var records: UInt64 = 0
        /// The line number of the last record before the checkpoint.
        var line: UInt64 = 0
        /// The chained checksum of the settled records.
        var checksum: UInt32 = 0
    }

    private let inFlightMax: Int
    private let spanMax: Int
    private let retryDelay: Duration
    private static let retryDelayMax = Duration.seconds(1)
    private var entries = CircularBuffer<Entry>()
    private var lastOfKey: [[UInt8]: UInt64] = [:]
    private var ready = CircularBuffer<UInt64>()
    /// The records that are waiting for a retry.
    ///
    /// A FIFO suffices, because delays are nearly equal. A record that is due before the head just waits a little
    /// longer.
    private var delayed = CircularBuffer<(due: ContinuousClock.Instant, sequence: UInt64)>()
    /// The sequence number of the first entry.
    ///
    /// Records are numbered from 0 as they are admitted.
    private var base: UInt64 = 0

    /// The current checkpoint.
    private(set) var mark: Mark
    private(set) var unsettled = 0
    /// The size of the unsettled records' strings.
    private(set) var unsettledBytes = 0
    private(set) var acknowledged: UInt64 = 0
    private(set) var rejected: UInt64 = 0
    private(set) var retried: UInt64 = 0

    init(
        startingAt mark: Mark = Mark(),
        inFlightMax: Int,
        spanMax: Int = ImportLimits.spanMax,
        retryDelay: Duration = .milliseconds(20)
    ) {
        self.mark = mark
        self.inFlightMax = inFlightMax
        self.spanMax = spanMax
        self.retryDelay = retryDelay
    }

    /// Whether another record may be admitted.
    var hasRoom: Bool {
        unsettled < inFlightMax && entries.count < spanMax && unsettledBytes < ImportLimits.unacknowledgedBytesMax
    }

    var hasReady: Bool { !ready.isEmpty }

    /// When the next delayed record is due.
    var nextDue: ContinuousClock.Instant? { delayed.first?.due }

    /// Extends `seed`, the checksum of all earlier records, with `record`.
    static func checksum(_ record: Record, after seed: UInt32) -> UInt32 {
        let sizes = CRC32C.checksum(of: UInt64(record.key.count) << 32 | UInt64(record.value.count), seed: seed)
        let checksum = CRC32C.checksum(record.value, seed: CRC32C.checksum(record.key, seed: sizes))
        return record.collection?.checksum(after: checksum) ?? record.sparse?.checksum(after: checksum) ?? checksum
    }

    /// Adds a record; `mark` becomes the checkpoint once this record and all earlier ones are settled.
    /// - Precondition: `hasRoom`.
    mutating func admit(_ record: Record, mark: Mark) {
        precondition(hasRoom, "\(unsettled) unsettled of \(entries.count) records")
        let sequence = base + UInt64(entries.count)
        var state = State.ready
        if let previous = lastOfKey[record.key] {
            entries[index(previous)].successor = sequence
            state = .waiting
        } else {
            ready.append(sequence)
        }
        lastOfKey[record.key] = sequence
        entries.append(Entry(record: record, state: state, mark: mark))
        unsettled += 1
        unsettledBytes += record.stringBytes
    }

    /// Makes delayed records ready if they are due.
    mutating func wake(at now: ContinuousClock.Instant) {
        while let first = delayed.first, first.due <= now {
            delayed.removeFirst()
            entries[index(first.sequence)].state = .ready
            ready.append(first.sequence)
        }
    }

    /// Returns the next record to send, and marks it as in flight.
    mutating func take() -> (sequence: UInt64, record: Record)? {
        guard let sequence = ready.popFirst() else { return nil }
        let index = index(sequence)
        entries[index].state = .inFlight
        if entries[index].attempts > 0 { retried += 1 }
        entries[index].attempts += 1
        return (sequence, entries[index].record)
    }

    /// Marks a record as stored, and returns it.
    mutating func acknowledge(_ sequence: UInt64) -> Record {
        let record = settle(sequence, as: .acknowledged)
        acknowledged += 1
        advance()
        return record
    }

    /// Marks a record as permanently refused, and returns it.
    mutating func reject(_ sequence: UInt64) -> Record {
        let record = settle(sequence, as: .rejected)
        rejected += 1
        advance()
        return record
    }

    /// Makes a refused string ready again if there is another way to write it, and returns whether there is.
    mutating func rephrase(_ sequence: UInt64, after code: String, _ message: String) -> Bool {
        let index = index(sequence)
        let record = entries[index].record
        guard record.collection == nil, record.alternative == nil,
            let commands = record.stringLoad.alternative(after: code, message)
        else { return false }
        entries[index].record.alternative = commands
        entries[index].state = .ready
        ready.append(sequence)
        return true
    }

    /// Makes the first of several parts ready again, to be written on its own; returns its key, or nil for other records.
    mutating func detachFirstPart(_ sequence: UInt64) -> [UInt8]? {
        let index = index(sequence)
        guard entries[index].record.collection?.number == 1 else { return nil }
        entries[index].record.isContinued = false
        entries[index].state = .ready
        ready.append(sequence)
        return entries[index].record.key
    }

    /// Schedules a retry for a record that failed or has an unknown outcome.
    ///
    /// The delay grows with the time since the last success, up to a second. Resending is harmless, because nobody else
    /// may write the import's keys while it runs.
    mutating func fail(_ sequence: UInt64, at now: ContinuousClock.Instant, idleFor idle: Duration = .zero) {
        let index = index(sequence)
        precondition(entries[index].state == .inFlight, "record \(sequence) is \(entries[index].state)")
        entries[index].state = .delayed
        delayed.append((due: now + max(retryDelay, min(idle / 8, Self.retryDelayMax)), sequence: sequence))
    }

    /// The records that are neither acknowledged nor refused, in the file's order, and whether each was ever sent.
    func unacknowledged() -> [(record: Record, wasSent: Bool)] {
        entries.lazy.filter { $0.state != .acknowledged && $0.state != .rejected }.map { ($0.record, $0.attempts > 0) }
    }

    private func index(_ sequence: UInt64) -> CircularBuffer<Entry>.Index {
        precondition(sequence >= base && sequence - base < UInt64(entries.count), "record \(sequence) is not here")
        return entries.index(entries.startIndex, offsetBy: Int(sequence - base))
    }

    private mutating func settle(_ sequence: UInt64, as state: State) -> Record {
        let index = index(sequence)
        precondition(entries[index].state == .inFlight, "record \(sequence) is \(entries[index].state)")
        let record = entries[index].record
        entries[index].state = state
        // Free the record's data now, because its entry stays until all earlier records are settled too.
        entries[index].record.key = []
        entries[index].record.value = []
        entries[index].record.collection = nil
        entries[index].record.sparse = nil
        entries[index].record.alternative = nil
        unsettled -= 1
        unsettledBytes -= record.stringBytes
        if let successor = entries[index].successor {
            entries[self.index(successor)].state = .ready
            ready.append(successor)
        } else {
            lastOfKey[record.key] = nil
        }
        return record
    }

    private mutating func advance() {
        while let first = entries.first, first.state == .acknowledged || first.state == .rejected {
            entries.removeFirst()
            base += 1
            mark = first.mark
        }
    }
}
