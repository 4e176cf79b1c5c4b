import KVRequests
import NIOCore

/// A script run that is timed against `busy-reply-threshold`.
final class WatchedScript: Sendable {
    let order: ScriptOrder
    let user: String
    let startedAt: NIODeadline
    /// A random number that names the call at every node.
    let ticket: UInt64

    init(_ order: ScriptOrder, user: String, startedAt: NIODeadline, ticket: UInt64) {
        (self.order, self.user, self.startedAt, self.ticket) = (order, user, startedAt, ticket)
    }

    var isFunction: Bool { order.function != nil }

    /// The error for the client that started the script, once it is killed.
    var killedLine: String { "ERR Script killed by user with \(killCommand). Nothing was done." }

    /// The error that other clients get.
    ///
    /// Its first sentence must match Redis's, because client libraries look for it.
    var busyLine: String {
        "BUSY Redis is busy running a script. You can only call \(killCommand), or wait until it ends."
    }

    private var killCommand: String { isFunction ? "FUNCTION KILL" : "SCRIPT KILL" }
}

extension ServiceError {
    /// The refusal with which a killed script ends, wherever it runs; a script cannot produce it by itself.
    static let scriptKilled = ServiceError(.conflict, "the script was killed, so nothing was done")
}
