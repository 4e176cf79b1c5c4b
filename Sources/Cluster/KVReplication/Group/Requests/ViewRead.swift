import KVBase
import KVEnvironment
import KVRequests

/// Serves a `GroupView`: from memory if it is small, and otherwise from a snapshot on a worker.
struct ViewRead: Sendable {
    private static let replicaIsGone = ServiceError(.timeout, "the replica stopped during a long read; try again")

    private let view: GroupView
    private let request: HeldRequest

    /// Serves a read over several shards; returns the number of reply bytes built synchronously.
    static func serve(_ request: RoutedRequest, origin: Origin, now: UInt64?, in group: GroupReplica) -> Int {
        guard let shards = group.shards, let locate = group.observer?.shardLocator else {
            origin.fail(ServiceError(.unavailable, "the leader is still starting"))
            return 0
        }
        var part = GroupView.Part()
        do {
            var view = try GroupView(
                request.bytes,
                at: group.readPosition,
                shards,
                locate,
                allowance: group.settings.atomicLimits.allowance,
                partBytesMax: group.host.answers.limits.viewPartBytes
            )
            if group.mayHaveLocks, shards.heedsLocks(request.item), view.places.contains(where: shards.isLocked) {
                group.awaitLocks(at: view.places, request, origin)
                return 0
            }
            switch try view.readInMemory(into: &part, now: now) {
            case .answered:
                if group.admitsReply(of: part.replies.count, to: request, origin) {
                    part.send(of: view, to: origin, group.momentShift)
                }
            case .needsTime: group.expiryReads.append(HeldRequest(request, origin))
            case .needsDisk:
                view.pin()
                // If the partial result is large, discard it and let the worker start over. Results that wait in a
                // worker's queue are not counted against the memory limit.
                let begun = part.replies.count < 16 << 10 ? part : GroupView.Part()
                let held = HeldRequest(request, keptAs: view.bytes, origin)
                ViewRead(view: view, request: held).read(begun, now: now, in: group)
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
    private func read(_ begun: GroupView.Part, now: UInt64?, in group: GroupReplica) {
        let (host, ticket) = (group.host, group.workerReads.begin(request))
        let workers = view.hasManyReads ? host.scanners : host.readers
        host.answerGate.submit(for: request.origin, to: workers, home: host.home) { [view] in
            let part = Result { try view.read(continuing: begun, now: now) }
            return (answer: part, bytes: (try? part.get())?.replies.count ?? 0)
        } deliver: { [weak group, workerReads = group.workerReads] (part: Result<GroupView.Part?, any Error>?) in
            guard workerReads.end(ticket) else { return }
            guard let part else { return request.origin.fail(ReadInterest.ended) }
            guard let group, let shards = group.shards else { return request.origin.fail(Self.replicaIsGone) }
            defer { group.askForTurn() }
            guard view.isServed(by: shards) else { return group.returnMoving(request) }
            switch part {
            case .failure(let error): group.fail(request, unreadable: error)
            case .success(nil): group.expiryReads.append(request)
            case .success(let part?):
                if group.admitsReply(of: part.replies.count, to: request) { send(part, in: group) }
            }
        }
    }

    /// Sends the first part of the reply, and keeps the view open if more parts follow.
    private func send(_ part: GroupView.Part, in group: GroupReplica) {
        let (origin, answers) = (request.origin, group.host.answers)
        guard part.next < view.count else { return part.send(of: view, to: origin, group.momentShift) }
        guard answers.hasRoom(in: .snapshots) else { return origin.fail(answers.refuse()) }
        let reply = OwnedReply(.done, value: part.replies)
        SnapshotAnswer.open(.view(view, next: part.next), after: reply, readAt: view.position, to: origin, in: group)
    }
}

extension GroupView.Part {
    fileprivate func send(of view: GroupView, to origin: Origin, _ shift: MomentShift) {
        replies.withUnsafeBytes {
            shift.complete(origin, Reply(.done, value: $0), readAt: view.position, isOfTransaction: true)
        }
    }
}
