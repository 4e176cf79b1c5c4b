import NIOCore

/// WAIT and WAITAOF, which count the same followers, because a follower syncs an entry before it confirms it.
struct WaitCommands: CommandHandlers {
    private typealias Writer = @Sendable (inout ByteBuffer, _ followers: Int) -> Void

    /// The longest wait for followers beyond a majority; it is short, so the wait needs no way to be interrupted.
    static let millisecondsMax: Int64 = 1_000

    let session: RedisSession

    /// WAIT numreplicas timeout.
    func wait(_ arguments: Arguments, isNested: Bool = false) throws(RESPError) {
        count(wanted: try arguments.integer(1), timeout: try arguments.timeout(2), isNested) { output, followers in
            output.writeNumber(Int64(followers))
        }
    }

    /// WAITAOF numlocal numreplicas timeout; the local disk is the leader's.
    func waitForDisks(_ arguments: Arguments, isNested: Bool = false) throws(RESPError) {
        guard (0...1).contains(try arguments.integer(1)) else {
            throw .own("ERR value is out of range, value must between 0 and 1")
        }
        let wanted = try arguments.integer(2)
        guard wanted >= 0 else { throw .own("ERR value is out of range, must be positive") }
        count(wanted: wanted, timeout: try arguments.timeout(3), isNested) { output, followers in
            output.writeArrayHead(2)
            output.writeNumber(isNested ? 0 : 1)
            output.writeNumber(Int64(followers))
        }
    }

    private func count(wanted: Int64, timeout: Int64, _ isNested: Bool, _ write: @escaping Writer) {
        // No disk has the writes of a script that is still running.
        if isNested { return reply { output, _ in write(&output, 0) } }
        let sequence = expectCustom()
        let patience = timeout == 0 ? Self.millisecondsMax : min(timeout, Self.millisecondsMax)
        poll(nil, wanted: wanted, waited: 0, patience: patience) { followers in
            finish(sequence) { output, _ in write(&output, followers) }
        }
    }

    /// Counts again after pauses that double, until no more followers are wanted or expected; times are in milliseconds.
    private func poll(
        _ begun: ReplicaCount?,
        wanted: Int64,
        waited: Int64,
        patience: Int64,
        _ answer: @escaping @Sendable (Int) -> Void
    ) {
        shared.service.status { status in
            let count = begun ?? ReplicaCount(status, shared.settings.role)
            let (synced, expected) = count.followers(status)
            guard synced < wanted, synced < expected, waited < patience else { return answer(synced) }
            let pause = min(max(1, waited), patience - waited)
            loop.eventLoop.scheduleTask(in: .milliseconds(pause)) {
                poll(count, wanted: wanted, waited: waited + pause, patience: patience, answer)
            }
        }
    }
}
