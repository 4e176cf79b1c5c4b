import NIOCore
import Synchronization

// What CLIENT LIST tells of a connection. Each burst notes it without a lock, since other loops read it.

/// What a connection did last, and what it keeps.
final class ClientStanding: Sendable {
    /// What a connection keeps beside its buffers, about.
    private static let ownBytes = 2_048

    /// The last command's index in the table; behind the last for what was no command, or before the first.
    let command: Atomic<CommandTable.Index>
    /// What the last container command was asked for: its place among the subcommands.
    let part = Atomic<UInt8>(0)
    /// When the last burst came, in nanoseconds of the loop's clock.
    let burstAt: Atomic<UInt64>
    /// What the buffer of replies takes.
    let outputCapacity = Atomic<Int>(0)

    /// What most connections have nothing of.
    struct Load: Sendable {
        /// Commands that wait for EXEC; -1 outside a transaction.
        var queued = -1
        var queuedBytes = 0
        var watched = 0
        var inputBytes = 0
        var inputCapacity = 0
        /// Replies that were made and not written, and those that wait for a client who does not read.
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

    /// From `multi` to `tot-mem` of a line of CLIENT LIST.
    var sizes: String {
        let load = load.withLock { $0 }
        let output = outputCapacity.load(ordering: .relaxed)
        let total = Self.ownBytes + output + load.inputCapacity + load.queuedBytes + load.unreadBytes
        return "multi=\(load.queued) watch=\(load.watched) qbuf=\(load.inputBytes)"
            + " qbuf-free=\(load.inputCapacity - load.inputBytes) argv-mem=0 multi-mem=\(load.queuedBytes) rbs=\(output)"
            + " rbp=\(output) obl=\(load.outputBytes) oll=0 omem=\(load.unreadBytes) tot-mem=\(total)"
    }

    /// For how many seconds nothing came.
    var idleSeconds: UInt64 {
        let now = NIODeadline.now().uptimeNanoseconds
        return (now - min(now, burstAt.load(ordering: .relaxed))) / 1_000_000_000
    }
}

extension RESPConnection {
    /// Notes what the burst did: some plain stores, unless the connection keeps more than most do.
    func noteBurst() {
        activity.commandAt = current.startedAt
        // Without a reply, nothing else would stop the timing of these commands.
        if pending.isEmpty || replyMode != .on { markDirty() }
        let standing = info.standing
        standing.command.store(current.command, ordering: .relaxed)
        standing.burstAt.store(current.startedAt, ordering: .relaxed)
        standing.outputCapacity.store(output.capacity, ordering: .relaxed)
        if isLoaded || input.readableBytes > 0 || queue != nil || watch.count > 0 { noteLoad() }
    }

    /// Notes what the connection keeps.
    func noteLoad() {
        let hasInput = input.readableBytes > 0
        let load = ClientStanding.Load(
            queued: queue?.commands.count ?? -1,
            queuedBytes: queue?.byteCount ?? 0,
            watched: watch.count,
            inputBytes: input.readableBytes,
            inputCapacity: hasInput ? input.capacity : 0,
            outputBytes: output.readableBytes,
            unreadBytes: unreadBytes + pending.stash.readableBytes
        )
        isLoaded = hasInput || queue != nil || load.watched + load.outputBytes + load.unreadBytes > 0
        info.standing.load.withLock { $0 = load }
        chargeMemory()
    }
}

extension ClientInfo {
    /// The parts of the address at which the client has reached the node.
    var localHost: String { String(localAddress.dropLast(localPort.count + 1).filter { $0 != "[" && $0 != "]" }) }
    var localPort: String { String(localAddress.split(separator: ":").last ?? "") }

    /// The client's line of CLIENT LIST.
    func line(now: UInt64, _ table: CommandTable) -> String {
        let names = names.withLock { $0 }
        let age = now > connectedAt ? (now - connectedAt) / 1_000 : 0
        let isQueuing = standing.load.withLock { $0.queued >= 0 }
        let flags =
            (names.isMonitor ? "O" : "") + names.listening.flags + (isQueuing ? "x" : "") + (names.isBlocked ? "b" : "")
            + (names.isReadOnly ? "r" : "")
        return "id=\(id) addr=\(remoteAddress) laddr=\(localAddress) fd=-1 name=\(names.name) age=\(age)"
            + " idle=\(standing.idleSeconds) flags=\(flags.isEmpty ? "N" : flags) db=\(names.database) \(names.listening.counts) \(standing.sizes) events=r"
            + " cmd=\(standing.commandName(in: table)) user=\(names.user) redir=\(names.listening.redirect) resp=\(names.isRESP3 ? 3 : 2)"
            + " lib-name=\(names.libraryName) lib-ver=\(names.libraryVersion)"
    }
}
