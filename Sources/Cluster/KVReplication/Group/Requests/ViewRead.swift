import KVBase
import KVEnvironment
import KVRequests

/// Serves a `GroupView`: from memory if it is small, and otherwise from a snapshot on a worker, part by part.
struct ViewRead: Sendable {
    private static let viewIsGone = ServiceError(
        .timeout,
        "a long read was interrupted, because its leader changed or a shard moved; try again"
    )

    private let view: GroupView
    /// The view's id in `OpenViews`; nil while its first part is read.
    private let id: Int64?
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
                allowance: group.settings.atomicLimits.allowance
            )
            if group.mayHaveLocks, shards.heedsLocks(request.item), view.places.contains(where: shards.isLocked) {
                group.awaitLocks(at: view.places, request, origin)
                return 0
            }
            switch try view.readInMemory(into: &part, now: now) {
            case .answered:
                if group.admitsReply(of: part.replies.count, to: request, origin) {
                    part.send(of: view, next: 0, to: origin, group.momentShift)
                }
            case .needsTime: group.expiryReads.append(HeldRequest(request, origin))
            case .needsDisk:
                view.pin()
                // If the partial result is large, discard it and let the worker start over. Results that wait in a
                // worker's queue are not counted against the memory limit.
                let begun = part.replies.count < 16 << 10 ? part : GroupView.Part()
                ViewRead(view: view, id: nil, request: HeldRequest(request, origin)).read(begun, now: now, in: group)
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

    /// Sends the next part of a long reply.
    static func resume(at number: Int64, for request: HeldRequest, in group: GroupReplica) {
        guard let (id, view, position) = group.longReplies.views.find(number), position < view.count else {
            return request.origin.fail(viewIsGone)
        }
        ViewRead(view: view, id: id, request: request).read(GroupView.Part(next: position), now: nil, in: group)
    }

    /// Completes a part on a worker, and sends it.
    private func read(_ begun: GroupView.Part, now: UInt64?, in group: GroupReplica) {
        let (host, ticket) = (group.host, group.workerReads.begin(request))
        host.answerGate.submit(to: view.hasManyReads ? host.scanners : host.readers, home: host.home) { [view] in
            let part = Result { try view.read(continuing: begun, now: now) }
            return (answer: part, bytes: (try? part.get())?.replies.count ?? 0)
        } deliver: { [weak group, workerReads = group.workerReads] (part: Result<GroupView.Part?, any Error>) in
            guard workerReads.end(ticket) else { return }
            guard let group, let shards = group.shards else { return request.origin.fail(Self.viewIsGone) }
            defer { group.askForTurn() }
            guard view.isServed(by: shards) else {
                return id == nil ? group.returnMoving(request) : request.origin.fail(Self.viewIsGone)
            }
            switch part {
            case .failure(let error): group.fail(request, unreadable: error)
            case .success(nil): group.expiryReads.append(request)
            case .success(let part?):
                if group.admitsReply(of: part.replies.count, to: request) { send(part, in: group) }
            }
        }
    }

    /// Sends one part of the reply, and keeps the view open if more parts follow.
    private func send(_ part: GroupView.Part, in group: GroupReplica) {
        let (origin, isLast, now) = (request.origin, part.next == view.count, group.host.clock.monotonicNanoseconds)
        if let id { group.longReplies.views.notePart(of: id, isLast: isLast, now: now) }
        guard !isLast else { return part.send(of: view, next: 0, to: origin, group.momentShift) }
        let id =
            id
            ?? group.longReplies.views.keep(view, bytes: view.byteCount, random: group.host.randomness.next(), now: now)
        guard let id else { return origin.fail(ServiceError(.overloaded, "too many long reads are open; try again")) }
        part.send(of: view, next: id + Int64(part.next), to: origin, group.momentShift)
    }
}

extension GroupView.Part {
    fileprivate func send(of view: GroupView, next number: Int64, to origin: Origin, _ shift: MomentShift) {
        replies.withUnsafeBytes {
            shift.complete(
                origin,
                Reply(.done, integer: number, value: $0),
                readAt: view.position,
                isOfTransaction: true
            )
        }
    }
}
