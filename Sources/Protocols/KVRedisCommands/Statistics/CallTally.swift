import NIOCore
import Synchronization

/// The calls of one command as Redis counts them; a rejected command has not run, so it is not a call.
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

/// The commands of one run of a script, for INFO commandstats and errorstats.
struct CallTally {
    /// A script uses few different commands, so searching is cheaper than hashing.
    private(set) var commands: [(index: Int, counts: CallCounts)] = []
    /// By the error's first word.
    private(set) var errors: [[UInt8]: UInt64] = [:]
    /// The start of the latest error, without its dash.
    private var lastError: [UInt8] = []

    mutating func add(_ index: Int, isAdmitted: Bool, reply: ByteBuffer) {
        let isError = reply.getInteger(at: reply.readerIndex, as: UInt8.self) == UInt8(ascii: "-")
        let counts = isAdmitted ? CallCounts(calls: 1, failed: isError ? 1 : 0) : CallCounts(rejected: 1)
        if let position = commands.firstIndex(where: { $0.index == index }) {
            commands[position].counts += counts
        } else {
            commands.append((index, counts))
        }
        guard isError else { return }
        lastError = Array(reply.readableBytesView.dropFirst().prefix(63).prefix { $0 != 0x0d })
        errors[lastWord, default: 0] += 1
    }

    /// Removes the latest error from the tally if the script returns it.
    ///
    /// The script's own reply is also counted, so the error would otherwise count twice.
    mutating func passOnError(_ line: some Sequence<UInt8>) {
        guard !lastError.isEmpty, line.starts(with: lastError) else { return }
        errors[lastWord]? -= 1
        lastError = []
    }

    private var lastWord: [UInt8] { Array(lastError.prefix { $0 > 0x20 }) }
}

/// Corrections that INFO applies to the metrics, which omit commands called by scripts and count rejections as calls.
final class ExtraCalls: Sendable {
    /// By the command's index in the table.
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
