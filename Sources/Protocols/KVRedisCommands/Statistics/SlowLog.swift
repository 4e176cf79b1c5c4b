import Synchronization

/// Stores the recent slow commands that SLOWLOG reports, along with the slow log's settings.
///
/// When the log is full, the oldest entry is dropped. Commands are timed together at the end of an event loop's turn.
final class SlowLog: Sendable {
    /// Slow calls of one command that started and ended together.
    struct Entry: Sendable {
        var id: UInt64 = 0
        /// The time at which the calls ended, in milliseconds since 1970.
        var at: UInt64
        var microseconds: UInt64
        /// The command's index in the table.
        var command: CommandTable.Index
        var count: UInt64
        /// The client that sent the first of the calls.
        var client: Client
    }

    struct Client: Sendable {
        /// Always has the form `host:port`, because client libraries parse it; Redis has the same text for "unknown".
        private(set) var address = "?:0"
        private(set) var name = ""

        /// Pass nil if the client has disconnected.
        init(_ info: ClientInfo?) {
            guard let info else { return }
            if info.remoteAddress.utf8.contains(UInt8(ascii: ":")) { address = info.remoteAddress }
            name = info.names.withLock { $0.name }
        }
    }

    private struct State {
        /// Oldest first; only the last `lengthMax` count, because it is cheaper to remove older entries in bulk.
        var entries: [Entry] = []
        var lastID: UInt64 = 0
        var lengthMax: Int
    }

    private let threshold: Atomic<Int64>
    private let state: Mutex<State>

    /// The largest value of `slowlog-max-len`.
    static let lengthLimit = 10_000

    init(lengthMax: Int, microseconds: Int64) {
        state = Mutex(State(lengthMax: lengthMax))
        threshold = Atomic(microseconds)
    }

    /// A command is slow if it takes at least this long; a negative value turns the log off.
    var thresholdMicroseconds: Int64 {
        get { threshold.load(ordering: .relaxed) }
        set { threshold.store(newValue, ordering: .relaxed) }
    }

    /// How many entries are kept.
    var lengthMax: Int {
        get { state.withLock { $0.lengthMax } }
        set {
            state.withLock { state in
                state.entries = Array(state.entries.suffix(min(state.lengthMax, newValue)))
                state.lengthMax = newValue
            }
        }
    }

    var isOn: Bool { thresholdMicroseconds >= 0 }

    func isSlow(nanoseconds: UInt64) -> Bool {
        let least = thresholdMicroseconds
        return least >= 0 && nanoseconds / 1_000 >= UInt64(least)
    }

    /// Adds an entry under the next id.
    func add(_ entry: Entry) {
        state.withLock { state in
            guard state.lengthMax > 0 else { return }
            if state.entries.count >= 2 * state.lengthMax { state.entries.removeFirst(state.lengthMax) }
            var entry = entry
            entry.id = state.lastID
            state.entries.append(entry)
            state.lastID += 1
        }
    }

    /// The newest entries, newest first.
    func latest(_ limit: Int) -> [Entry] {
        state.withLock { Array($0.entries.suffix(min(limit, $0.lengthMax)).reversed()) }
    }

    var count: Int { state.withLock { min($0.entries.count, $0.lengthMax) } }

    func removeAll() { state.withLock { $0.entries = [] } }
}
