import KVBase
import KVRequests
import KVService
import Synchronization

/// Assembles the strings that a `Get` has opened, because a message carries its value in one piece.
///
/// A string that no message can carry is refused before any of it is read. The others are assembled a few at a time,
/// so that a pipeline of many such reads needs little memory.
final class WholeValues: Sendable {
    private struct Job {
        let download: ValueDownload
        let sink: any ReplySink
        let tag: UInt64
    }

    static let runningMax = 4

    /// Each waiting job belongs to an unanswered request, so the limits on calls and pipelines bound the queue.
    private let state = Mutex<(runningCount: Int, waiting: [Job])>((0, []))

    /// Completes `tag` at `sink` once more, with the whole value or with an error.
    func fetch(
        _ opened: borrowing Reply,
        _ asked: Asked,
        from service: any KeyValueService,
        to sink: any ReplySink,
        tag: UInt64
    ) {
        guard case .get(let consistency) = asked,
            let download = ValueDownload(OwnedReply(copying: opened), from: service, consistency: consistency)
        else {
            let text = "the reply for a long value cannot be decoded"
            return sink.complete(tag, .failed(ServiceError(.internalError, text)))
        }
        guard download.count <= Limits.valueBytesMax else {
            return sink.complete(tag, .failed(.tooLongForGRPC(download.count)))
        }
        let startsWorker = state.withLock { state in
            state.waiting.append(Job(download: download, sink: sink, tag: tag))
            guard state.runningCount < Self.runningMax else { return false }
            state.runningCount += 1
            return true
        }
        if startsWorker { Task { while let job = nextJob() { await Self.run(job) } } }
    }

    /// Takes the oldest job; if there is none, the caller no longer counts as running.
    private func nextJob() -> Job? {
        state.withLock { state in
            if !state.waiting.isEmpty { return state.waiting.removeFirst() }
            state.runningCount -= 1
            return nil
        }
    }

    private static func run(_ job: Job) async {
        let download = job.download
        var value: [UInt8] = []
        value.reserveCapacity(download.count)
        do {
            while let part = try await download.next() { value += part }
        } catch {
            return job.sink.complete(job.tag, .failed(error))
        }
        let reply = OwnedReply(.found, version: download.version, expiresAt: download.expiresAt, value: value)
        reply.lend { job.sink.complete(job.tag, $0) }
    }
}
