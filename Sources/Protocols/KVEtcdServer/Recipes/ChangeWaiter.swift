import KVEtcd
import KVRequests
import SwiftProtobuf

/// Waits for the first event of a watch.
///
/// SENDABLE: used only on the call's event loop; the methods of the sink switch to it.
final class ChangeWaiter: LastingCall, EtcdWatchSink, @unchecked Sendable {
    /// Receives the event's revision, or 0 if the event was compacted.
    typealias Completion = @Sendable (Result<Int64, EtcdError>) -> Void

    private let call: EtcdCall
    private let completion: Completion
    private var stream: (any EtcdWatchStream)?

    init(_ watch: EtcdWatch, for call: EtcdCall, completion: @escaping Completion) {
        (self.call, self.completion) = (call, completion)
        stream = call.server.keyspace.openWatchStream(self)
        stream?.send(.create(watch))
    }

    func callEnded() { stream.take()?.close() }

    func deliver(_ replies: [EtcdReply]) {
        for reply in replies {
            guard let response = try? Etcdserverpb_WatchResponse(serializedBytes: reply.message) else { continue }
            if let event = response.events.first { return end(.success(event.kv.modRevision)) }
            if response.compactRevision != 0 { return end(.success(0)) }
            if response.canceled { return end(.failure(EtcdError(.unavailable, response.cancelReason))) }
        }
    }

    func leaderIsMissing() { if call.metadata.needsLeader { end(.failure(.noLeader)) } }

    func streamFailed(_ error: ServiceError) { end(.failure(EtcdError(error))) }

    private func end(_ result: Result<Int64, EtcdError>) {
        call.onLoop { [self] in
            guard let stream = stream.take() else { return }
            stream.close()
            completion(result)
        }
    }
}
