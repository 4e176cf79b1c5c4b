import KVBase
import NIOCore
import Synchronization

/// The connections that have sent MONITOR, and their pending output.
final class Monitors: Sendable {
    private struct Inbox {
        let session: RedisSession
        var lines: [UInt8] = []
        var hasOverflowed = false
    }

    /// A monitor is disconnected if more than this many bytes are queued for it, either here or at its socket.
    static let backlogBytesMax = 16 << 20

    private let monitorCount = Atomic(0)
    private let inboxes = Mutex<[ObjectIdentifier: Inbox]>([:])

    var count: Int { monitorCount.load(ordering: .relaxed) }

    func add(_ session: RedisSession) { set(Inbox(session: session), for: session) }

    func remove(_ session: RedisSession) { set(nil, for: session) }

    private func set(_ inbox: Inbox?, for session: RedisSession) {
        inboxes.withLock { inboxes in
            inboxes[ObjectIdentifier(session)] = inbox
            monitorCount.store(inboxes.count, ordering: .relaxed)
        }
    }

    /// Sends a line to all monitors, from any thread.
    func send(_ line: [UInt8]) {
        let woken = inboxes.withLock { inboxes in
            var woken: [RedisSession] = []
            for index in inboxes.indices {
                if inboxes.values[index].lines.isEmpty { woken.append(inboxes.values[index].session) }
                if inboxes.values[index].lines.count > Self.backlogBytesMax {
                    inboxes.values[index].hasOverflowed = true
                } else {
                    inboxes.values[index].lines += line
                }
            }
            return woken
        }
        for session in woken { session.loop.eventLoop.execute { self.deliver(to: session) } }
    }

    private func deliver(to session: RedisSession) {
        let inbox = inboxes.withLock { inboxes in
            defer { inboxes[ObjectIdentifier(session)]?.lines = [] }
            return inboxes[ObjectIdentifier(session)]
        }
        if let inbox, !inbox.lines.isEmpty { session.monitoring.show(inbox.lines, hasOverflowed: inbox.hasOverflowed) }
    }
}
