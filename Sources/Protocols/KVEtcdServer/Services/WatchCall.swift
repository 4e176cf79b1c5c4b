import DequeModule
import KVAccess
import KVEtcd
import KVListening
import KVRequests
import KVService

/// Connects a client's watch stream to the keyspace.
///
/// As in etcd, the stream goes on after the client's last request.
///
/// SENDABLE: used only on the call's event loop; the methods of the sink switch to it.
final class WatchCall: LastingCall, EtcdWatchSink, @unchecked Sendable {
    /// The approximate memory overhead of an unread response, in addition to its bytes.
    private static let responseBytes = 256
    private static let expiry = "rpc error: code = Unauthenticated desc = \(EtcdError.invalidToken.message)"

    private let call: EtcdCall
    private var stream: (any EtcdWatchStream)?
    /// The key ranges of the create requests that are not answered yet, in order; nil for a refused request.
    private var requested: Deque<EtcdKeyRange?> = []
    private var watched: [Int64: EtcdKeyRange] = [:]
    /// The generation of the user table against which all watched ranges have been checked.
    private var generation: UInt64 = 0
    private var unreportedBytes = 0
    /// The number of requests that arrived while output was unread, since the output was last drained.
    ///
    /// They must be counted because their answers, unlike events, are not held back for a slow client.
    private var unreadAnswerCount = 0

    init(_ call: EtcdCall) {
        self.call = call
        stream = call.server.keyspace.openWatchStream(self)
    }

    func receive(_ message: UnsafeRawBufferPointer) throws {
        guard var request = try RequestDecoding.watchRequest(message) else { return }
        if case .create(let watch) = request {
            let refusal = try refusal(of: watch.keys)
            requested.append(refusal == nil ? watch.keys : nil)
            if let refusal { request = .refused(reason: refusal) }
        }
        if call.unreadBytes > 0 {
            unreadAnswerCount += 1
            try call.charge(Self.responseBytes)
        }
        stream?.send(request)
    }

    /// Why the user may not watch a range; nil if it may.
    private func refusal(of keys: EtcdKeyRange) throws -> String? {
        guard !call.caller.hasExpiredToken else { return Self.expiry }
        // A user who must log in again ends the whole stream.
        _ = try call.caller.restriction()
        do { try call.caller.require { $0.allows(.read, keys) } } catch {
            return "rpc error: code = PermissionDenied desc = \(EtcdError(error).message)"
        }
        return nil
    }

    func outputDrained() {
        call.release(exchange(&unreadAnswerCount, with: 0) * Self.responseBytes)
        if unreportedBytes > 0 { stream?.clientRead(bytes: exchange(&unreportedBytes, with: 0)) }
    }

    func callEnded() { stream.take()?.close() }

    // MARK: The keyspace's events

    func deliver(_ replies: [EtcdReply]) {
        inTurn { [self] in
            call.attempt {
                try checkRights()
                for reply in replies {
                    try reply.message.withUnsafeBytes(track)
                    unreportedBytes += reply.message.count
                    call.send(reply)
                }
            }
        }
    }

    func leaderIsMissing() { if call.metadata.needsLeader { inTurn { [call] in call.finish(.noLeader) } } }

    func streamFailed(_ error: ServiceError) { inTurn { [call] in call.attempt { throw error } } }

    /// One event may be for thousands of streams, so even the home loop does not write it immediately.
    private func inTurn(_ job: @escaping @Sendable () -> Void) { call.client.loop.executeFairly(.pushes, job) }

    /// Ends the stream if the user has lost the right to read any of its ranges.
    private func checkRights() throws {
        guard !call.caller.hasExpiredToken else { return }
        let current = call.server.authenticator.control.generation
        guard exchange(&generation, with: current) != current else { return }
        try call.caller.require { rights in
            (requested.compactMap { $0 } + watched.values).allSatisfy { rights.allows(.read, $0) }
        }
    }

    /// Notes the creation or the end of a watch from a `WatchResponse`.
    private func track(_ response: UnsafeRawBufferPointer) throws {
        var (fields, id, isCreated, isCancelled) = (ProtobufReader(response), Int64(0), false, false)
        while let field = try fields.next(), field <= 4 {
            if field == 2 { id = try fields.number() }
            if field == 3 { isCreated = true }
            if field == 4 { isCancelled = true }
        }
        if isCreated {
            if let keys = requested.popFirst(), !isCancelled { watched[id] = keys }
        } else if isCancelled {
            watched[id] = nil
        }
    }
}
