import KVAccess
import KVBase
import KVService
import Synchronization

/// Shows a client's commands to the monitors, and makes the client a monitor if it sends MONITOR.
struct Monitoring: SessionPart {
    struct State {
        fileprivate var isMonitor = false
    }

    let session: RedisSession
    private var state: State {
        get { session.monitoringState }
        nonmutating _modify { yield &session.monitoringState }
    }

    var isMonitor: Bool { state.isMonitor }
    var mayMonitor: Bool { service.isAdministrator || service.permit?.allows("monitor") == true }

    func monitor(_ arguments: Arguments) throws(RESPError) {
        session.destination.replyOK()
        guard !state.isMonitor else { return }
        session.auditor.audit(action: "MONITOR")
        state.isMonitor = true
        info.names.withLock { $0.isMonitor = true }
        shared.oversight.monitors.add(session)
    }

    func stopMonitoring() {
        if exchange(&state.isMonitor, with: false) { shared.oversight.monitors.remove(session) }
    }

    func show(_ lines: [UInt8], hasOverflowed: Bool) {
        guard mayMonitor else { return session.closeNow() }
        guard !hasOverflowed, session.backlog.unreadBytes + session.replies.stashedBytes <= Monitors.backlogBytesMax
        else {
            stopMonitoring()
            shared.outputOverflows.add()
            shared.logger.warning(
                "monitor disconnected: it reads more slowly than commands arrive",
                metadata: .keys([.client: "\(info.id)"])
            )
            return session.closeNow()
        }
        session.replies.writeInOrder { $0.writeBytes(lines) }
    }

    /// Reports to MONITOR clients that a client is about to run this command.
    ///
    /// For EXEC, the transaction's queued commands are reported first.
    func showToMonitors(_ index: Int, _ arguments: Arguments) {
        var database = database
        if shared.table.commands[index].name == "exec", let queue = session.transaction.queue, !queue.isRefused {
            for queued in queue.commands {
                queued.withArguments { show(queued.index, $0, in: database, from: info.remoteAddress) }
                database = session.databases.selected(after: queued, in: database)
            }
        }
        show(index, arguments, in: database, from: info.remoteAddress)
    }

    /// The line that shows a script's command to MONITOR clients; nil if there is nothing to show, or nobody to see it.
    func line(fromScript index: Int, _ arguments: Arguments) -> [UInt8]? {
        shared.oversight.monitors.count > 0 ? line(index, arguments, in: database, from: "lua") : nil
    }

    private func show(_ index: Int, _ arguments: Arguments, in database: Database, from source: String) {
        if let line = line(index, arguments, in: database, from: source) { shared.oversight.monitors.send(line) }
    }

    private func line(_ index: Int, _ arguments: Arguments, in database: Database, from source: String) -> [UInt8]? {
        // As in Redis, administrative commands stay hidden.
        let command = shared.table.commands[index]
        guard !command.flags.contains(.admin) || command.flags.contains(.write) else { return nil }
        // The ACL command lacks the `admin` flag, because anyone may run some of its subcommands. Hide its
        // administrative and unknown subcommands, because they can carry passwords.
        if command.name == "acl", arguments.count > 1,
            command.subcommand(arguments[1])?.categories.contains(.admin) != false
        {
            return nil
        }
        return MonitorLine.make(arguments, at: shared.settings.now(), database, from: source) {
            session.uploads.length(ofReference: $0)
        }
    }
}
