import KVBase
import KVEnvironment
import KVRequests

/// Serves a `GroupRead`: from memory if it is small, and otherwise from a snapshot on a worker.
struct GroupReadServer: Sendable {
    private static let replicaIsGone = ServiceError(.timeout, "the replica stopped during a long read; try again")

    private let groupRead: GroupRead
    private let request: HeldRequest

    /// Serves a read over several shards; returns the number of reply bytes built synchronously.
    static func serve(_ request: RoutedRequest, origin: Origin, now: UInt64?, in group: GroupReplica) -> Int {
        guard let shards = group.shards, let locate = group.observer?.shardLocator else {
            origin.fail(ServiceError(.unavailable, "the leader is still starting"))
            return 0
        }
        var part = GroupRead.Part()
        do {
            var groupRead = try GroupRead(
                request.bytes,
                at: group.readPosition,
                shards,
                locate,
                allowance: group.settings.atomicLimits.allowance,
                partBytesMax: group.host.answers.limits.groupReadPartBytes
            )
            if group.mayHaveLocks, shards.heedsLocks(request.item), groupRead.places.contains(where: shards.isLocked) {
                group.awaitLocks(at: groupRead.places, request, origin)
                return 0
            }
            switch try groupRead.readInMemory(into: &part, now: now) {
            case .answered:
                if group.admitsReply(of: part.replies.count, to: request, origin) {
                    part.send(of: groupRead, to: origin, group.momentShift)
                }
            case .needsTime: group.expiryReads.append(HeldRequest(request, origin))
            case .needsDisk:
                groupRead.pin()
                // If the partial result is large, discard it and let the worker start over. Results that wait in a
                // worker's queue are not counted against the memory limit.
                let begun = part.replies.count < 16 << 10 ? part : GroupRead.Part()
                let held = HeldRequest(request, keptAs: groupRead.bytes, origin)
                GroupReadServer(groupRead: groupRead, request: held).read(begun, now: now, in: group)
            }
        } catch let error as ServiceError where error.code == .moving {
            group.observer?.shardMoves(request.bytes, item: request.item, origin: origin)
        } catch let error as ServiceError where error.code != .corruption {
            origin.fail(error)
        } catch {
            group.fail(HeldRequest(request, origin), unreadable: error)
        }
        return part.replies.count
    }

    /// Completes the first part on a worker, and sends it.
    private func read(_ begun: GroupRead.Part, now: UInt64?, in group: GroupReplica) {
        let (host, ticket) = (group.host, group.workerReads.begin(request))
        let workers = groupRead.hasManyReads ? host.scanners : host.readers
        host.answerGate.submit(for: request.origin, to: workers, home: host.home) { [groupRead] in
            let part = Result { try groupRead.read(continuing: begun, now: now) }
            return (answer: part, bytes: (try? part.get())?.replies.count ?? 0)
        } deliver: { [weak group, workerReads = group.workerReads] (part: Result<GroupRead.Part?, any Error>?) in
            guard workerReads.end(ticket) else { return }
            guard let part else { return request.origin.fail(ReadInterest.ended) }
            guard let group, let shards = group.shards else { return request.origin.fail(Self.replicaIsGone) }
            defer { group.askForTurn() }
            guard groupRead.isServed(by: shards) else { return group.returnMoving(request) }
            switch part {
            case .failure(let error): group.fail(request, unreadable: error)
            case .success(nil): group.expiryReads.append(request)
            case .success(let part?):
                if group.admitsReply(of: part.replies.count, to: request) { send(part, in: group) }
            }
        }
    }

    /// Sends the first part of the reply, and keeps the group read open if more parts follow.
    private func send(_ part: GroupRead.Part, in group: GroupReplica) {
        let (origin, answers) = (request.origin, group.host.answers)
        guard part.next < groupRead.count else { return part.send(of: groupRead, to: origin, group.momentShift) }
        guard answers.hasRoom(in: .snapshots) else { return origin.fail(answers.refuse()) }
        let reply = OwnedReply(.done, value: part.replies)
        SnapshotAnswer.open(
            .groupRead(groupRead, next: part.next),
            after: reply,
            readAt: groupRead.position,
            to: origin,
            in: group
        )
    }
}

extension GroupRead.Part {
    fileprivate func send(of groupRead: GroupRead, to origin: Origin, _ shift: MomentShift) {
        replies.withUnsafeBytes {
            shift.complete(origin, Reply(.done, value: $0), readAt: groupRead.position, isOfTransaction: true)
        }
    }
}
