import KVBase
import KVEnvironment
import KVRequests
import KVShard
import KVStorage

/// A read of one shard that runs on a worker, because it needs the disk or covers a lot of data.
struct DiskRead: Sendable {
    private static let replicaIsGone = ServiceError(.unavailable, "the replica has stopped")

    let held: HeldRequest
    let reader: ShardReader<Tablet>
    let loggedTime: UInt64
    let position: ReadPosition
    /// The leader's time; nil if the logged time decides expiry.
    let now: UInt64?

    /// Runs the read and answers it; with `isAlone`, it has its turn in `LargeReads` and may use more memory.
    func start(in group: GroupReplica, isAlone: Bool = false) {
        let (origin, working, largeReads) = (held.origin, group.settings.atomicLimits.working, group.host.largeReads)
        var limited = reader
        limited.heldBytesMax = isAlone ? working.bytesMax : working.sharedBytesMax
        limited.allowance = group.settings.atomicLimits.allowance
        // Long reads run in the `scanners` pool. They must not occupy the `readers` pool, which is needed to apply
        // entries.
        let workers = held.mayReadManyRows ? group.host.scanners : group.host.readers
        let ticket = group.workerReads.begin(held)
        group.host.answerGate.submit(to: workers, home: group.host.home) { [held, limited, loggedTime, now] in
            DiskAnswer.sized { try DiskAnswer(held, limited, loggedTime: loggedTime, wallTime: now ?? loggedTime) }
        } deliver: { [weak group, workerReads = group.workerReads] answer in
            if isAlone { largeReads.leave() }
            guard workerReads.end(ticket) else { return }
            if let group, group.shards?.serves(held.shard, held.epoch) == false {
                // The shard was frozen, and perhaps released, during the read, so the result is invalid.
                return group.returnMoving(held)
            }
            switch answer {
            case .failure(let error):
                guard let group else { return origin.fail(Self.replicaIsGone) }
                group.fail(held, unreadable: error)
            case .success(let answer) where answer.needsMemory:
                guard !isAlone else {
                    origin.fail(working.exceeded)
                    break
                }
                guard let group else { return origin.fail(Self.replicaIsGone) }
                largeReads.enter { start(in: group, isAlone: true) }
            case .success(var answer):
                guard group?.admitsReply(of: answer.byteCount, to: held) != false else { break }
                if let group { Self.keepRest(of: &answer, reader, loggedTime: loggedTime, in: group) }
                let shift = group?.momentShift ?? MomentShift(milliseconds: 0)
                let isOfTransaction = held.item.operation == .transaction
                if !answer.deliver(to: origin, readAt: position, shift, isOfTransaction: isOfTransaction) {
                    group?.expiryReads.append(held)
                }
            }
            group?.askForTurn()
        }
    }

    /// Answers with the next part of a long reply, read from the same snapshot as its first part.
    static func resume(_ rest: LongReplies.Rest, for held: HeldRequest, in group: GroupReplica) {
        let ticket = group.workerReads.begin(held)
        group.host.answerGate.submit(to: group.host.scanners, home: group.host.home) {
            DiskAnswer.sized { try DiskAnswer(rest) }
        } deliver: { [weak group, workerReads = group.workerReads] answer in
            guard workerReads.end(ticket) else { return }
            guard let group else { return held.origin.fail(LongReplies.lost) }
            switch answer {
            case .failure(let error): group.fail(held, unreadable: error)
            case .success(var answer):
                keepRest(of: &answer, rest.reader, loggedTime: rest.loggedTime, rest.opening, in: group)
                _ = answer.deliver(to: held.origin, readAt: nil, group.momentShift, isOfTransaction: false)
            }
            group.askForTurn()
        }
    }

    /// If a long reply is incomplete, saves its position and adds a cursor to the answer, so that `resume` can continue
    /// from there.
    private static func keepRest(
        of answer: inout DiskAnswer,
        _ reader: ShardReader<Tablet>,
        loggedTime: UInt64,
        _ opening: LoggedOpening? = nil,
        in group: GroupReplica
    ) {
        guard let listing = answer.rest else { return }
        let rest = LongReplies.Rest(listing: listing, reader: reader, loggedTime: loggedTime, opening: opening)
        answer.continues(as: group.keep(rest))
    }
}
