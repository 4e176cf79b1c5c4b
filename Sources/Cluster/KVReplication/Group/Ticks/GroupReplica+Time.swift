import KVBase
import KVRaft
import KVRequests
import KVShard

// While the log's time is ahead of real time, timestamps in requests are shifted forward by the difference, and
// timestamps in replies are shifted back.

/// The offset between clients' timestamps and a group's log time; usually zero.
struct MomentShift {
    let milliseconds: UInt64

    /// Answers a request, converting its timestamps to real time.
    func complete(_ origin: Origin, _ reply: borrowing Reply, isOfTransaction: @autoclosure () -> Bool) {
        guard milliseconds > 0 else { return origin.complete(reply) }
        reply.movingMoments(earlierBy: milliseconds, isOfTransaction: isOfTransaction()) { origin.complete($0) }
    }

    /// Like `complete`, for a read.
    func complete(
        _ origin: Origin,
        _ reply: borrowing Reply,
        readAt position: ReadPosition?,
        isOfTransaction: @autoclosure () -> Bool
    ) {
        guard milliseconds > 0 else { return origin.complete(reply, readAt: position) }
        reply.movingMoments(earlierBy: milliseconds, isOfTransaction: isOfTransaction()) {
            origin.complete($0, readAt: position)
        }
    }

    /// The entry's payload, with its timestamps converted to log time.
    func payload(of filled: Proposals.Filling) -> [UInt8] {
        let distance = Int64(clamping: milliseconds)
        guard distance > 0 else { return filled.entry.payload }
        var entry = EntryBuilder()
        filled.entry.payload.forEachCommand { command, request in
            if let moved = Request.movingMoments(of: request, by: distance) {
                _ = moved.withUnsafeBytes { entry.append($0, shard: command.shard, epoch: command.epoch) }
            } else {
                entry.append(request, shard: command.shard, epoch: command.epoch)
            }
        }
        return entry.take()
    }
}

extension GroupReplica {
    /// The minimum offset between log time and real time at which timestamps are shifted.
    ///
    /// Smaller offsets are ignored, because clients' clocks differ by this much anyway.
    private static let shiftMillisecondsMin: UInt64 = 1_000

    /// The latest timestamp that the log or the state machine has recorded, in milliseconds since 1970.
    package var lastLoggedTime: UInt64 { max(core.log.lastTime, machine.loggedTime) }

    /// The state machine's time as of the applied index; during a replay, the tablets' time is ahead of it.
    var timeAtAppliedIndex: UInt64 {
        max(store.state.loggedTime, heldIndex > appliedIndex ? replayedTime : machine.loggedTime)
    }

    /// The timestamp for a new entry, in milliseconds; it may be ahead of real time.
    package var logTime: UInt64 {
        noteLoggedTime()
        return logClock.time(at: host.clock.monotonicNanoseconds, real: host.clock.wallMilliseconds)
    }

    /// Advances `logClock` to the latest timestamp that the log or the state machine has recorded.
    func noteLoggedTime() {
        logClock.note(lastLoggedTime, at: host.clock.monotonicNanoseconds)
    }

    /// Updates `millisecondsAhead`; done once per tick, so that reads need not compute it.
    func noteShift() {
        let (logged, real) = (logTime, host.clock.wallMilliseconds)
        millisecondsAhead = logged > real + Self.shiftMillisecondsMin ? logged - real : 0
    }

    var momentShift: MomentShift { MomentShift(milliseconds: millisecondsAhead) }

    /// Converts a logged request's timestamps back to real time, and passes the request to `body`.
    func withClientMoments(_ request: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer) -> Void) {
        let distance = Int64(clamping: millisecondsAhead)
        guard distance > 0, let moved = Request.movingMoments(of: request, by: -distance) else { return body(request) }
        moved.withUnsafeBytes { body($0) }
    }

    /// Returns the positions of the transactions among an entry's commands.
    func transactions(in entry: Entry) -> Set<Int> {
        var positions: Set<Int> = []
        // A malformed entry is refused when it is applied.
        entry.payload.forEachCommand { if Request.isTransaction($1) { positions.insert(Int($0.ordinal)) } }
        return positions
    }
}
