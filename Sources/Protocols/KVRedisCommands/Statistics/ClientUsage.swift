import NIOCore
import Synchronization

/// A client's latest command and memory use, which CLIENT LIST reads from other threads.
final class ClientUsage: Sendable {
    /// The approximate size of a session without its buffers.
    private static let ownBytes = 2_048

    /// The index of the client's last command in the command table.
    ///
    /// If that command was unknown, or the client has sent none, the value is the number of commands in the table.
    let command: Atomic<CommandTable.Index>
    /// Identifies the subcommand that the client ran most recently, as an index into its parent command's subcommands.
    let part = Atomic<UInt8>(0)
    /// When commands last arrived, in nanoseconds of uptime.
    let burstAt: Atomic<UInt64>
    let outputCapacity = Atomic<Int>(0)

    /// The sizes of a client's buffers and pending transaction, which are zero for most clients.
    struct Load: Sendable {
        /// The number of commands queued for EXEC; -1 outside a transaction.
        var queued = -1
        var queuedBytes = 0
        var watched = 0
        var inputBytes = 0
        var inputCapacity = 0
        /// Replies that are encoded but not yet sent.
        var outputBytes = 0
        var unreadBytes = 0
    }
    let load = Mutex(Load())

    init(commandCount: Int) {
        command = Atomic(CommandTable.Index(commandCount))
        burstAt = Atomic(NIODeadline.now().uptimeNanoseconds)
    }

    /// The last command as Redis names it: `get`, `client|list`.
    func commandName(in table: CommandTable) -> String {
        let index = Int(command.load(ordering: .relaxed))
        guard index < table.commands.count else { return "NULL" }
        let command = table.commands[index]
        let parts = command.subcommands
        let part = Int(part.load(ordering: .relaxed))
        return part < parts.count ? "\(command.name)|\(parts[part].name)" : command.name
    }

    /// The fields from `multi` to `tot-mem` in CLIENT LIST.
    var sizes: String {
        let load = load.withLock { $0 }
        let output = outputCapacity.load(ordering: .relaxed)
        let total = Self.ownBytes + output + load.inputCapacity + load.queuedBytes + load.unreadBytes
        return "multi=\(load.queued) watch=\(load.watched) qbuf=\(load.inputBytes)"
            + " qbuf-free=\(load.inputCapacity - load.inputBytes) argv-mem=0 multi-mem=\(load.queuedBytes) rbs=\(output)"
            + " rbp=\(output) obl=\(load.outputBytes) oll=0 omem=\(load.unreadBytes) tot-mem=\(total)"
    }

    var idleSeconds: UInt64 {
        let now = NIODeadline.now().uptimeNanoseconds
        return (now - min(now, burstAt.load(ordering: .relaxed))) / 1_000_000_000
    }
}

extension ClientInfo {
    /// The client's address without its port; failed logins are counted by this address.
    var remoteHost: String { remoteAddress.lastIndex(of: ":").map { String(remoteAddress[..<$0]) } ?? remoteAddress }

    /// The host of the address to which the client connected.
    var localHost: String { String(localAddress.dropLast(localPort.count + 1).filter { $0 != "[" && $0 != "]" }) }
    var localPort: String { String(localAddress.split(separator: ":").last ?? "") }

    /// The client's line of CLIENT LIST.
    func line(now: UInt64, _ table: CommandTable) -> String {
        let names = names.withLock { $0 }
        let age = now > connectedAt ? (now - connectedAt) / 1_000 : 0
        let isQueuing = usage.load.withLock { $0.queued >= 0 }
        let flags =
            (names.isMonitor ? "O" : "") + names.listening.flags + (isQueuing ? "x" : "") + (names.isBlocked ? "b" : "")
            + (names.isReadOnly ? "r" : "")
        return "id=\(id) addr=\(remoteAddress) laddr=\(localAddress) fd=-1 name=\(names.name) age=\(age)"
            + " idle=\(usage.idleSeconds) flags=\(flags.isEmpty ? "N" : flags) db=\(names.database) \(names.listening.counts) \(usage.sizes) events=r"
            + " cmd=\(usage.commandName(in: table)) user=\(names.user) redir=\(names.listening.redirect) resp=\(names.isRESP3 ? 3 : 2)"
            + " lib-name=\(names.libraryName) lib-ver=\(names.libraryVersion)"
    }
}
