import KVBase
import KVCollections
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
        limited.partBytes = group.host.answers.limits.listingPartBytes
        // Long reads run in the `scanners` pool. They must not occupy the `readers` pool, which is needed to apply
        // entries.
        let workers = held.mayReadManyRows ? group.host.scanners : group.host.readers
        let ticket = group.workerReads.begin(held)
        group.host.answerGate.submit(for: origin, to: workers, home: group.host.home) {
            [held, limited, loggedTime, now] in
            DiskAnswer.sized { try DiskAnswer(held, limited, loggedTime: loggedTime, wallTime: now ?? loggedTime) }
        } deliver: { [weak group, workerReads = group.workerReads] answer in
            if isAlone { largeReads.leave() }
            guard workerReads.end(ticket) else { return }
            guard let answer else { return origin.fail(ReadInterest.ended) }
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
            case .success(let answer):
                guard group?.admitsReply(of: answer.byteCount, to: held) != false else { break }
                if let (reply, rest) = answer.firstPart {
                    guard let group else { return origin.fail(Self.replicaIsGone) }
                    open(rest, after: reply, in: group)
                    break
                }
                let shift = group?.momentShift ?? MomentShift(milliseconds: 0)
                let isOfTransaction = held.item.operation == .transaction
                if !answer.deliver(to: origin, readAt: position, shift, isOfTransaction: isOfTransaction) {
                    group?.expiryReads.append(held)
                }
            }
            group?.askForTurn()
        }
    }

    private func open(_ listing: Listing, after reply: OwnedReply, in group: GroupReplica) {
        let answers = group.host.answers
        guard answers.hasRoom(in: .snapshots) else { return held.origin.fail(answers.refuse()) }
        var rest = SnapshotAnswer.Rest(listing: listing, reader: reader, loggedTime: loggedTime)
        Limit.listingPartBytes.noteMet()
        rest.reader.partBytes = answers.limits.listingPartBytes
        SnapshotAnswer.open(.listing(rest), after: reply, readAt: position, to: held.origin, in: group)
    }
}
