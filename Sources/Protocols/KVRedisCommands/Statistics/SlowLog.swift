import Synchronization

/// Stores the recent slow commands that SLOWLOG reports, along with the slow log's settings.
///
/// When the log is full, the oldest entry is dropped. Commands are timed together at the end of an event loop's turn.
final class SlowLog: Sendable {
    /// Slow calls of one command that started and ended together.
    struct Entry: Sendable {
        var id: UInt64
        /// The time at which the calls ended, in milliseconds since 1970.
        var at: UInt64
        var microseconds: UInt64
        /// The command's index in the table.
        var command: CommandTable.Index
        var count: UInt64
    }

    private struct State {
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
                state.lengthMax = newValue
                state.entries.removeFirst(max(0, state.entries.count - newValue))
            }
        }
    }

    var isOn: Bool { thresholdMicroseconds >= 0 }

    func isSlow(nanoseconds: UInt64) -> Bool {
        let least = thresholdMicroseconds
        return least >= 0 && nanoseconds / 1_000 >= UInt64(least)
    }

    func add(command: CommandTable.Index, count: UInt64, nanoseconds: UInt64, at: UInt64) {
        state.withLock { state in
            guard state.lengthMax > 0 else { return }
            if state.entries.count >= state.lengthMax { state.entries.removeFirst() }
            state.entries.append(
                Entry(id: state.lastID, at: at, microseconds: nanoseconds / 1_000, command: command, count: count)
            )
            state.lastID += 1
        }
    }

    /// The newest entries, newest first.
    func latest(_ limit: Int) -> [Entry] { state.withLock { Array($0.entries.reversed().prefix(limit)) } }

    var count: Int { state.withLock { $0.entries.count } }

    func removeAll() { state.withLock { $0.entries = [] } }
}
