import KVAccess
import NIOCore

/// The part of FUNCTION STATS that describes a running function.
struct RunningFunction: Sendable {
    let name: String
    let command: [[UInt8]]
    let milliseconds: Int64
}

/// The handlers that inspect or kill a script that has passed `busy-reply-threshold`.
struct BusyCommands: CommandHandlers {
    let session: RedisSession

    /// SCRIPT KILL and FUNCTION KILL.
    func killScript(isFunction: Bool) throws(RESPError) {
        let busy = shared.oversight.busy
        guard let script = busy.running else { throw .own("NOTBUSY No scripts in execution right now.") }
        guard script.isFunction == isFunction else { throw .own(script.busyLine) }
        guard controls(script) else { throw .own("NOPERM only administrators may kill another user's script") }
        guard !session.destination.isCapturing else { throw .own("UNKILLABLE Send this command outside MULTI.") }
        session.auditor.audit(action: isFunction ? "FUNCTION KILL" : "SCRIPT KILL")
        let sequence = session.pipeline.expectCustom()
        busy.kill(script, in: shared.service.clusterService) { [session, eventLoop = loop.eventLoop] wasKilled in
            eventLoop.execute {
                session.replies.answer(sequence, wasKilled ? .ok : .failed) {
                    wasKilled ? $0.writeSimple("OK") : $0.writeError("UNKILLABLE The script has ended by itself.")
                }
            }
        }
    }

    /// The running function, if there is one; throws BUSY if an EVAL is running instead.
    func runningFunction() throws(RESPError) -> RunningFunction? {
        guard let script = shared.oversight.busy.running else { return nil }
        let order = script.order
        guard let name = order.function else {
            guard shared.oversight.restraints.contains(.busyScript) else { return nil }
            throw .own(script.busyLine)
        }
        var command = [order.isNamedReadOnly ? "fcall_ro" : "fcall", name].map { Array($0.utf8) }
        if controls(script) {
            command.append(Array(String(order.words.keyCount).utf8))
            order.words.visit { command.append(Array($0)) }
        }
        let elapsed = loop.eventLoop.now - script.startedAt
        return RunningFunction(name: name, command: command, milliseconds: elapsed.nanoseconds / 1_000_000)
    }

    private func controls(_ script: WatchedScript) -> Bool { service.mayAdminister || service.name == script.user }
}
