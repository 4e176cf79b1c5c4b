import KVBase
import KVRequests

// Serves a `GroupView`: from memory if it is small, and otherwise from a snapshot on a worker, part by part.

extension GroupReplica {
    /// Serves a read over several shards; returns the number of reply bytes built synchronously.
    func serveView(_ request: RoutedRequest, origin: Origin, now: UInt64?) -> Int {
        guard let shards, let locate = observer?.shardLocator else {
            origin.fail(ServiceError(.unavailable, "the leader is still starting"))
            return 0
        }
        var part = GroupView.Part()
        do {
            var view = try GroupView(request.bytes, at: readPosition, shards, locate)
            if mayHaveLocks, shards.heedsLocks(request.item), view.places.contains(where: shards.isLocked) {
                awaitLocks(at: view.places, request, origin)
                return 0
            }
            switch try view.readInMemory(into: &part, now: now) {
            case .answered:
                if admitsReply(of: part.replies.count, to: request, origin) {
                    send(part, of: view, next: 0, to: origin)
                }
            case .needsTime: expiryReads.append(HeldRequest(request, origin))
            case .needsDisk:
                view.pin()
                // If the partial result is large, discard it and let the worker start over. Results that wait in a
                // worker's queue are not counted against the memory limit.
                let begun = part.replies.count < 16 << 10 ? part : GroupView.Part()
                readOnWorker(begun, of: view, keptAs: nil, for: HeldRequest(request, origin), now: now)
            }
        } catch let error as ServiceError where error.code == .moving {
            observer?.shardMoves(request.bytes, item: request.item, origin: origin)
        } catch let error as ServiceError where error.code != .corruption {
            origin.fail(error)
        } catch {
            fail(HeldRequest(request, origin), unreadable: error)
        }
        return part.replies.count
    }

    /// Sends the next part of a long multi-shard reply.
    func continueView(at number: Int64, for request: HeldRequest) {
        guard let (id, view, position) = longReplies.views.find(number), position < view.count else {
            return request.origin.fail(Self.viewIsGone)
        }
        readOnWorker(GroupView.Part(next: position), of: view, keptAs: id, for: request, now: nil)
    }

    private static let viewIsGone = ServiceError(
        .timeout,
        "a long read was interrupted, because its leader changed or a shard moved; try again"
    )

    private func readOnWorker(
        _ begun: GroupView.Part,
        of view: GroupView,
        keptAs id: Int64?,
        for request: HeldRequest,
        now: UInt64?
    ) {
        let (origin, ticket) = (request.origin, workerReads.begin(request))
        host.answerGate.submit(to: view.hasManyReads ? host.scanners : host.readers, home: host.home) {
            let part = Result { try view.read(continuing: begun, now: now) }
            return (answer: part, bytes: (try? part.get())?.replies.count ?? 0)
        } deliver: { [weak self, workerReads] (part: Result<GroupView.Part?, any Error>) in
            guard workerReads.end(ticket) else { return }
            guard let self, let shards else { return origin.fail(Self.viewIsGone) }
            defer { askForTurn() }
            guard view.isServed(by: shards) else {
                guard id == nil else { return origin.fail(Self.viewIsGone) }
                return request.withRequest { self.observer?.shardMoves($0.bytes, item: $0.item, origin: origin) }
            }
            switch part {
            case .failure(let error): fail(request, unreadable: error)
            case .success(nil): expiryReads.append(request)
            case .success(let part?):
                if admitsReply(of: part.replies.count, to: request) { send(part, of: view, keptAs: id, to: origin) }
            }
        }
    }

    /// Sends one part of the reply, and keeps the view open if more parts follow.
    private func send(_ part: GroupView.Part, of view: GroupView, keptAs id: Int64?, to origin: Origin) {
        let (isLast, now) = (part.next == view.count, host.clock.monotonicNanoseconds)
        if let id { longReplies.views.notePart(of: id, isLast: isLast, now: now) }
        guard !isLast else { return send(part, of: view, next: 0, to: origin) }
        guard
            let id = id ?? longReplies.views.keep(view, bytes: view.byteCount, random: host.randomness.next(), now: now)
        else { return origin.fail(ServiceError(.overloaded, "too many long reads are open; try again")) }
        send(part, of: view, next: id + Int64(part.next), to: origin)
    }

    private func send(_ part: GroupView.Part, of view: GroupView, next number: Int64, to origin: Origin) {
        part.replies.withUnsafeBytes {
            let reply = Reply(.done, integer: number, value: $0)
            momentShift.complete(origin, reply, readAt: view.position, isOfTransaction: true)
        }
    }
}
