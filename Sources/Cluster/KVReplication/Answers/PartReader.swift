import KVEnvironment
package import KVRequests

/// Reads the later parts of this node's `SnapshotAnswer`s on workers.
///
/// Use this type only on the home scheduler.
package struct PartReader: Sendable {
    private typealias Part = (reply: Result<OwnedReply, ServiceError>, next: SnapshotAnswer.Place?)

    private let host: GroupHost
    private let running = WorkerReads()

    package init(_ host: GroupHost) { self.host = host }

    /// The error for a cursor whose answer is gone.
    package static func lost(_ cursor: Int64) -> ServiceError {
        ServiceError(
            cursor < 0 ? .timeout : .cursorExpired,
            "the rest of a long reply is gone, because the node that had it failed or was unreachable; try again"
        )
    }

    package func read(at cursor: Int64, for request: RoutedRequest, origin: Origin) {
        guard let (answer, handle) = host.answers.snapshot(at: cursor), let place = answer.place(at: cursor),
            answer.group?.isQuarantined != true
        else { return origin.fail(Self.lost(cursor)) }
        let ticket = running.begin(HeldRequest(request, origin))
        let workers = answer.mayReadManyRows ? host.scanners : host.readers
        host.answerGate.submit(for: origin, to: workers, home: host.home) {
            let part = Result<Part, any Error> { try place.read() }
            return (answer: part, bytes: (try? part.get().reply.get())?.value?.count ?? 0)
        } deliver: { (part: Result<Part, any Error>?) in
            guard running.end(ticket) else { return }
            guard let part else { return origin.fail(ReadInterest.ended) }
            switch part {
            case .failure(let error):
                _ = answer.group?.avoidDisk()
                origin.fail(ServiceError(.corruption, "a key cannot be read: \(error)"))
            case .success((.failure(let error), _)): origin.fail(error)
            case .success((.success(let reply), let next)):
                host.answers.notePart(of: handle.id, isLast: next == nil)
                answer.send(reply, at: cursor, next: next, handle, to: origin)
            }
            host.turnEnd.ask()
        }
    }

    /// Fails the overdue reads if the disk hangs.
    package func expire(at now: UInt64) {
        guard host.disk.failure == .readsHang else { return }
        let text = "a long reply was interrupted, because a disk hangs; try again, and check that disk"
        for read in running.takeRunning(dueBy: now) { read.origin.fail(ServiceError(.timeout, text)) }
    }
}
