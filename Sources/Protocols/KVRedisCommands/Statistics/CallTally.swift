import Synchronization

/// The call statistics of one command.
///
/// As in Redis, a rejected command does not count as a call, because it never ran.
struct CallCounts: Sendable {
    var calls = 0
    var failed = 0
    var rejected = 0

    static func += (sum: inout Self, more: Self) {
        sum.calls += more.calls
        sum.failed += more.failed
        sum.rejected += more.rejected
    }
}

/// Counts the commands that one script run calls, for the `commandstats` and `errorstats` sections of INFO.
struct CallTally {
    /// The call counts for each command.
    ///
    /// This is an array because a script uses few distinct commands, so a linear search is cheaper than hashing.
    private(set) var commands: [(index: Int, counts: CallCounts)] = []
    /// The number of errors, keyed by the first word of the error message.
    private(set) var errors: [[UInt8]: UInt64] = [:]
    /// The beginning of the latest error reply, without RESP's leading `-`.
    private var lastError: [UInt8] = []

    /// Starts the tally of another run in the same memory.
    mutating func removeAll() {
        commands.removeAll(keepingCapacity: true)
        if !errors.isEmpty { (errors, lastError) = ([:], []) }
    }

    /// Counts a command; `reply` is in RESP, and may be empty if it is not an error.
    mutating func add(_ index: Int, isAdmitted: Bool, reply: UnsafeRawBufferPointer) {
        let isError = reply.first == UInt8(ascii: "-")
        let counts = isAdmitted ? CallCounts(calls: 1, failed: isError ? 1 : 0) : CallCounts(rejected: 1)
        if let position = commands.firstIndex(where: { $0.index == index }) {
            commands[position].counts += counts
        } else {
            if commands.isEmpty { commands.reserveCapacity(8) }
            commands.append((index, counts))
        }
        guard isError else { return }
        lastError = Array(reply.dropFirst().prefix(63).prefix { $0 != 0x0d })
        errors[lastWord, default: 0] += 1
    }

    /// Removes the latest command error from the tally if a script returns that error as its own reply.
    ///
    /// The script's reply is counted separately, so the error would otherwise be counted twice.
    mutating func passOnError(_ line: some Sequence<UInt8>) {
        guard !lastError.isEmpty, line.starts(with: lastError) else { return }
        errors[lastWord]? -= 1
        lastError = []
    }

    private var lastWord: [UInt8] { Array(lastError.prefix { $0 > 0x20 }) }
}

/// Corrections that INFO applies to the call counts from the metrics.
///
/// The metrics omit commands that scripts call, and count rejected commands as calls.
final class ExtraCalls: Sendable {
    /// The correction for each command, indexed by the command's position in the command table.
    private let counts = Mutex(Array(repeating: CallCounts(), count: commandTable.commands.count))

    var all: [CallCounts] { counts.withLock { $0 } }

    func noteRejection(of index: Int) {
        counts.withLock { $0[index] += CallCounts(calls: -1, failed: -1, rejected: 1) }
    }

    func add(_ tally: CallTally) {
        guard !tally.commands.isEmpty else { return }
        counts.withLock { for command in tally.commands { $0[command.index] += command.counts } }
    }
}
