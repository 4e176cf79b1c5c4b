import KVBase
import KVRequests
import Synchronization

/// The slots of a connection's submitted requests, and the submitted writes that a failure has stopped.
///
/// The node can refuse a write and propose the next one before the connection's thread learns of the refusal. The ledger
/// is therefore thread-safe, and takes each failure on the thread that reports it.
struct RequestLedger: ~Copyable, Sendable {
    /// A request's sequence number, kind and slot, packed so that recording it is one store.
    struct Entry {
        /// The place of a command whose slots are too many to record.
        static var anywhere: UInt16 { .max }

        private let bits: UInt64

        @inline(__always)
        init(_ item: RequestBatch.Item, place: UInt16) {
            let kind: UInt64 = (item.isWrite ? 2 : 0) | (item.operation == .inSession ? 1 : 0)
            bits = (item.tag >> 20) &<< 18 | kind &<< 16 | UInt64(place)
        }

        var sequence: UInt64 { bits >> 18 }
        var isWrite: Bool { bits & 2 << 16 != 0 }
        var isInSession: Bool { bits & 1 << 16 != 0 }
        var place: UInt16 { UInt16(truncatingIfNeeded: bits) }
    }

    /// Stops the writes to one place that follow the command `after`, up to the end of the failure `cause`.
    struct Stop {
        let after: UInt64
        let cause: UInt64
    }

    struct State {
        /// In the order of their sequence numbers.
        var entries: [Entry] = []
        var stops: [UInt16: [Stop]] = [:]
        /// The failed writes; `end` is the first command that the session judges by itself.
        var failures: [UInt64: (error: ServiceError, end: UInt64)] = [:]

        func entries(of sequence: UInt64) -> ArraySlice<Entry> {
            entries[entries.partitionPoint { $0.sequence >= sequence }...].prefix { $0.sequence == sequence }
        }

        func cause(stopping entry: Entry) -> UInt64? {
            let near =
                entry.place == Entry.anywhere
                ? Array(stops.values) : [entry.place, Entry.anywhere].map { stops[$0] ?? [] }
            let covering = near.lazy.compactMap { stops in
                stops.last { $0.after < entry.sequence && entry.sequence < failures[$0.cause]?.end ?? 0 }
            }
            return covering.first?.cause
        }

        mutating func stop(behind command: ArraySlice<Entry>, cause: UInt64) {
            for entry in command { stops[entry.place, default: []].append(Stop(after: entry.sequence, cause: cause)) }
        }
    }

    private let state = Mutex(State())
    private let hasFailures = Atomic(false)

    var mayStopWrites: Bool { hasFailures.load(ordering: .relaxed) }

    /// Records a batch, and forgets commands before `head`.
    func record(_ items: borrowing [RequestBatch.Item], head: UInt64) {
        let isExact = Limit.guardedKeys.admits(items.count)
        items.withUnsafeBufferPointer { items in
            state.withLock { state in
                let count = state.entries.count
                // Most clients send one request at a time, and overwriting it is much cheaper than refilling the array.
                if count == 1, items.count == 1, state.entries[0].sequence < head {
                    state.entries[0] = Entry(items[0], place: items[0].slot.rawValue)
                    return
                }
                if count > 0, state.entries[count / 2].sequence < head {
                    state.entries.removeFirst(state.entries.partitionPoint { $0.sequence >= head })
                }
                guard isExact else {
                    state.entries += Self.summary(of: items)
                    return
                }
                state.entries.append(addingCapacity: items.count) { entries in
                    for item in items { entries.append(Entry(item, place: item.slot.rawValue)) }
                }
            }
        }
    }

    /// One entry for each command.
    @inline(never)
    private static func summary(of items: UnsafeBufferPointer<RequestBatch.Item>) -> [Entry] {
        var entries: [Entry] = []
        for item in items {
            let isFurther = entries.last?.sequence == item.tag >> 20
            if isFurther { entries.removeLast() }
            entries.append(Entry(item, place: isFurther ? Entry.anywhere : item.slot.rawValue))
        }
        return entries
    }

    /// The slots of a command that was submitted in a batch; nil for any other command.
    func reach(of sequence: UInt64) -> CommandReach? {
        let places = state.withLock { $0.entries(of: sequence).map(\.place) }
        if places.contains(Entry.anywhere) { return .all }
        return places.isEmpty ? nil : CommandReach(slots: places.map { Slot(rawValue: $0) })
    }

    /// Call this only while no command is unanswered.
    func freeBuffers() { state.withLock { $0.entries = [] } }

    // MARK: Failures

    /// Takes the failure of any request, on any thread.
    @inline(never)
    func noteFailure(of sequence: UInt64, _ error: ServiceError) {
        guard error.stopsLaterWrites() else { return }
        state.withLock { state in
            guard state.failures[sequence] == nil, case let command = state.entries(of: sequence),
                let first = command.first, first.isWrite, error.stopsLaterWrites(inSession: first.isInSession)
            else { return }
            state.failures[sequence] = (error.stoppingWrite, .max)
            state.stop(behind: command, cause: sequence)
            hasFailures.store(true, ordering: .relaxed)
        }
    }

    /// Returns the error for a write that a failure has stopped; that write then stops later ones in all its slots.
    func stop(write sequence: UInt64) -> ServiceError? {
        state.withLock { state in
            let command = state.entries(of: sequence)
            guard let cause = command.lazy.compactMap(state.cause).first else { return nil }
            if command.count > 1 { state.stop(behind: command, cause: cause) }
            return state.failures[cause]?.error
        }
    }

    /// Notes that the session knows of a failure, and so judges the commands from `end` on.
    func noteKnown(_ sequence: UInt64, from end: UInt64) {
        state.withLock { if $0.failures[sequence]?.end == .max { $0.failures[sequence]?.end = end } }
    }

    /// Forgets the failures that concern only commands before `head`.
    func forgetFailures(before head: UInt64) {
        state.withLock { state in
            guard state.failures.values.contains(where: { $0.end <= head }) else { return }
            let failures = state.failures.filter { $0.value.end > head }
            state.stops = state.stops.mapValues { $0.filter { failures[$0.cause] != nil } }.filter { !$0.value.isEmpty }
            state.failures = failures
            hasFailures.store(!failures.isEmpty, ordering: .relaxed)
        }
    }
}
