import KVBase
import NIOCore
import Synchronization

/// The connections that have sent MONITOR, and the lines on their way to them.
final class Monitors: Sendable {
    private struct Inbox {
        let connection: RESPConnection
        var lines: [UInt8] = []
        var hasOverflowed = false
    }

    /// A monitor is disconnected if more than this waits for its event loop, or for its socket.
    static let backlogBytesMax = 16 << 20

    private let monitorCount = Atomic(0)
    private let inboxes = Mutex<[ObjectIdentifier: Inbox]>([:])

    var count: Int { monitorCount.load(ordering: .relaxed) }

    func add(_ connection: RESPConnection) { set(Inbox(connection: connection), for: connection) }

    func remove(_ connection: RESPConnection) { set(nil, for: connection) }

    private func set(_ inbox: Inbox?, for connection: RESPConnection) {
        inboxes.withLock { inboxes in
            inboxes[ObjectIdentifier(connection)] = inbox
            monitorCount.store(inboxes.count, ordering: .relaxed)
        }
    }

    /// Sends a line to all monitors, from any thread.
    func send(_ line: [UInt8]) {
        let woken = inboxes.withLock { inboxes in
            var woken: [RESPConnection] = []
            for index in inboxes.indices {
                if inboxes.values[index].lines.isEmpty { woken.append(inboxes.values[index].connection) }
                if inboxes.values[index].lines.count > Self.backlogBytesMax {
                    inboxes.values[index].hasOverflowed = true
                } else {
                    inboxes.values[index].lines += line
                }
            }
            return woken
        }
        for connection in woken { connection.loop.eventLoop.execute { self.deliver(to: connection) } }
    }

    private func deliver(to connection: RESPConnection) {
        let inbox = inboxes.withLock { inboxes in
            defer { inboxes[ObjectIdentifier(connection)]?.lines = [] }
            return inboxes[ObjectIdentifier(connection)]
        }
        if let inbox, !inbox.lines.isEmpty { connection.show(inbox.lines, hasOverflowed: inbox.hasOverflowed) }
    }
}

extension RESPConnection {
    /// MONITOR.
    func monitor(_ arguments: Arguments) throws(RESPError) {
        replyOK()
        guard !isMonitor else { return }
        audit(action: "MONITOR")
        isMonitor = true
        info.names.withLock { $0.isMonitor = true }
        shared.oversight.monitors.add(self)
    }

    func stopMonitoring() {
        if exchange(&isMonitor, with: false) { shared.oversight.monitors.remove(self) }
    }

    fileprivate func show(_ lines: [UInt8], hasOverflowed: Bool) {
        guard service.isAdministrator else { return closeNow() }
        guard !hasOverflowed, unreadBytes + pending.stash.readableBytes <= Monitors.backlogBytesMax else {
            stopMonitoring()
            shared.outputOverflows.add()
            shared.logger.warning(
                "monitor disconnected: it reads more slowly than commands arrive",
                metadata: .keys([.client: "\(info.id)"])
            )
            return closeNow()
        }
        writeInOrder { $0.writeBytes(lines) }
    }

    /// Shows the monitors a command that a client is about to run; EXEC is preceded by its commands.
    func showToMonitors(_ index: Int, _ arguments: Arguments) {
        var database = database
        if shared.table.commands[index].name == "exec", let queue, !queue.isRefused {
            for queued in queue.commands {
                queued.withArguments { arguments in
                    show(queued.index, arguments, in: database, from: info.remoteAddress)
                    guard shared.table.commands[queued.index].name == "select" else { return }
                    database = (try? namedDatabase(arguments, 1, refusal: "")) ?? database
                }
            }
        }
        show(index, arguments, in: database, from: info.remoteAddress)
    }

    /// Shows the monitors a command that a script is about to run.
    func showToMonitors(fromScript index: Int, _ arguments: Arguments) {
        guard shared.oversight.monitors.count > 0 else { return }
        show(index, arguments, in: database, from: "lua")
    }

    private func show(_ index: Int, _ arguments: Arguments, in database: Database, from source: String) {
        // As in Redis, administrative commands stay hidden.
        let command = shared.table.commands[index]
        guard !command.flags.contains(.admin) || command.flags.contains(.write) else { return }
        shared.oversight.monitors.send(MonitorLine.make(arguments, at: shared.settings.now(), database, from: source))
    }
}
