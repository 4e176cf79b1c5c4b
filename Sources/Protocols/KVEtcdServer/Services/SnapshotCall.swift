import KVAccess
import KVBase
import KVEtcd
import KVEtcdSnapshot
import KVRequests
import KVService
import KVTelemetry
import Logging
import NIOCore

/// Streams etcd's snapshot file, and fetches each piece only after the client has read the previous one.
///
/// The hash is the last piece, so a client can never take an interrupted stream for a whole file.
///
/// SENDABLE: used only on the call's event loop.
final class SnapshotCall: LastingCall, @unchecked Sendable {
    private let call: EtcdCall
    private var file: EtcdLongMessage?
    private var isFetching = false
    private var sentBytes = 0
    /// Set once the whole file is sent.
    private var savedRevision: Int64?
    private var problem = "the client left or stopped reading, lost its rights, or this node is stopping"

    private init(_ call: EtcdCall) { self.call = call }

    static func save(_ call: EtcdCall, _ request: ByteBuffer) throws {
        let snapshot = SnapshotCall(call)
        try snapshot.checkRights()
        (snapshot.file, call.lasting) = (call.server.keyspace.snapshot(), snapshot)
        snapshot.advance()
    }

    func outputDrained() { advance() }

    func callEnded() {
        file = nil
        call.server.metrics.countSnapshot(isWhole: savedRevision != nil)
        var metadata = Logger.Metadata.keys([.address: call.client.host, .user: call.caller.name])
        metadata["bytes"] = "\(sentBytes)"
        if let savedRevision {
            metadata["revision"] = "\(savedRevision)"
            call.server.logger.info("sent an etcd snapshot", metadata: metadata)
        } else {
            metadata[LogKey.error.rawValue] = "\(problem)"
            call.server.logger.warning("an etcd snapshot was not sent completely", metadata: metadata)
        }
    }

    /// etcd demands its role `root`; users with the right to back up can already download every keyspace.
    private func checkRights() throws {
        guard try call.caller.restriction() == nil || call.caller.session.principal?.mayBackUp == true else {
            throw EtcdError.denied
        }
    }

    private func advance() {
        guard let file, !isFetching, call.unreadBytes == 0 else { return }
        isFetching = true
        file.fetch(
            call.resuming { [self] step in
                try checkRights()
                if case .piece(let piece, let bytesLeft) = try step.mapError(explain).get() { send(piece, bytesLeft) }
                isFetching = false
                advance()
            }
        )
    }

    /// Sends a `SnapshotResponse`, whose `remaining_bytes` leaves the hash out, as in etcd.
    private func send(_ piece: EtcdReply, _ bytesLeft: Int) {
        var head = call.server.member.header(of: piece)
        head.append(2 << 3)
        head.append(varint: UInt64(max(0, bytesLeft - EtcdSnapshotFormat.hashBytes)))
        head.append(3 << 3 | 2)
        head.append(varint: UInt64(piece.message.count))
        call.send(head: head, awaited: piece.message)
        sentBytes += piece.message.count
        call.server.metrics.countSnapshot(bytes: piece.message.count)
        guard bytesLeft == 0 else { return }
        savedRevision = piece.revision
        call.finish(nil)
    }

    /// Keeps kv's own text, because an operator reads it; etcd's texts would hide the cause.
    ///
    /// etcdctl repeats an `unavailable` call forever, so a backup job would hang through an outage instead of failing.
    /// The keyspace has already waited out an election.
    private func explain(_ failure: EtcdFailure) -> EtcdError {
        let status = EtcdError(failure)
        problem = if case .failed(let error) = failure { error.message } else { status.message }
        return EtcdError(status.code == .unavailable ? .aborted : status.code, "kv: the snapshot failed: \(problem)")
    }
}
