import NIOCore
import Synchronization

/// A script run that is timed against `busy-reply-threshold`.
final class WatchedScript: Sendable {
    /// Why a run was ended from outside.
    enum Cancellation: UInt8 {
        case killed = 1
        case nodeStopping
    }

    let order: ScriptOrder
    let user: String
    let startedAt: NIODeadline
    private let reason = Atomic<UInt8>(0)

    init(_ order: ScriptOrder, user: String, startedAt: NIODeadline) {
        (self.order, self.user, self.startedAt) = (order, user, startedAt)
    }

    var isFunction: Bool { order.function != nil }
    var isCancelled: Bool { reason.load(ordering: .relaxed) != 0 }

    func cancel(_ cancellation: Cancellation) { reason.store(cancellation.rawValue, ordering: .relaxed) }

    /// The error for the client that started the script; nil unless the script was cancelled.
    var cancellationLine: String? {
        switch Cancellation(rawValue: reason.load(ordering: .relaxed)) {
        case nil: nil
        case .killed: "ERR Script killed by user with \(killCommand). Nothing was done."
        case .nodeStopping:
            "ERR the script was ended because the node is stopping, so nothing was done; use another node"
        }
    }

    /// The error that other clients get.
    ///
    /// Its first sentence must match Redis's, because client libraries look for it.
    var busyLine: String {
        "BUSY Redis is busy running a script. You can only call \(killCommand), or wait until it ends."
    }

    private var killCommand: String { isFunction ? "FUNCTION KILL" : "SCRIPT KILL" }
}
