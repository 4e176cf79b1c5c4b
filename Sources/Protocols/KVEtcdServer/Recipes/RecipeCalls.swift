import FoundationEssentials
import KVEtcd
import NIOCore
import SwiftProtobuf

/// The calls of the services Lock and Election, which are built from ordinary keys, leases and watches.
enum RecipeCalls {
    static func lock(_ call: EtcdCall, _ message: ByteBuffer) throws {
        let request = try V3lockpb_LockRequest(message)
        let contender = Contender(call, name: request.name, value: nil) { entry in
            V3lockpb_LockResponse.with { $0.key = Data(entry.key) }
        }
        try contender.start(lease: request.lease)
    }

    static func unlock(_ call: EtcdCall, _ message: ByteBuffer) throws {
        let keys = EtcdKeyRange(Array(try V3lockpb_UnlockRequest(message).key))
        try call.run(.step(.delete(keys, returnsPrevious: false))) { try call.send(V3lockpb_UnlockResponse(), at: $0) }
    }

    static func campaign(_ call: EtcdCall, _ message: ByteBuffer) throws {
        let request = try V3electionpb_CampaignRequest(message)
        let contender = Contender(call, name: request.name, value: request.value) { entry in
            V3electionpb_CampaignResponse.with {
                ($0.leader.name, $0.leader.key) = (request.name, Data(entry.key))
                ($0.leader.rev, $0.leader.lease) = (entry.createRevision, entry.lease)
            }
        }
        try contender.start(lease: request.lease)
    }

    static func proclaim(_ call: EtcdCall, _ message: ByteBuffer) throws {
        let request = try V3electionpb_ProclaimRequest(message)
        let entry = try entry(request.hasLeader ? request.leader : nil)
        try call.run(entry.ifUnchanged(entry.put(request.value))) { reply in
            guard try Etcdserverpb_TxnResponse(serializedBytes: reply.message).succeeded else {
                throw EtcdError(.unknown, "election: not leader")
            }
            try call.send(V3electionpb_ProclaimResponse(), at: reply)
        }
    }

    static func resign(_ call: EtcdCall, _ message: ByteBuffer) throws {
        let request = try V3electionpb_ResignRequest(message)
        let entry = try entry(request.hasLeader ? request.leader : nil)
        try call.run(entry.deletion) { try call.send(V3electionpb_ResignResponse(), at: $0) }
    }

    static func leader(_ call: EtcdCall, _ message: ByteBuffer) throws {
        try call.run(oldest(in: QueueEntry.queue(V3electionpb_LeaderRequest(message).name))) { reply in
            guard try sendLeader(in: reply, to: call) != nil else { throw EtcdError(.unknown, "election: no leader") }
        }
    }

    static func observe(_ call: EtcdCall, _ message: ByteBuffer) throws {
        try follow(QueueEntry.queue(V3electionpb_LeaderRequest(message).name), at: 0, call)
    }

    /// Sends the election's leader after each change.
    ///
    /// It reads at the revision of that change, so that no proclaimed value is skipped unless it was compacted.
    private static func follow(_ queue: EtcdKeyRange, at revision: Int64, _ call: EtcdCall) throws {
        let read = oldest(in: queue, at: revision)
        try call.authorize(read) {
            call.server.keyspace.run(
                read,
                completion: call.resuming { result in
                    if revision > 0, result == .failure(.refused(.compacted)) { return try follow(queue, at: 0, call) }
                    var reply = try result.get()
                    if revision > 0 { reply.revision = revision }
                    let watch = EtcdWatch(try sendLeader(in: reply, to: call) ?? queue, from: reply.revision + 1)
                    guard !call.hasEnded else { return }
                    call.lasting = ChangeWaiter(
                        watch,
                        for: call,
                        completion: call.resuming { try follow(queue, at: $0.get(), call) }
                    )
                }
            )
        }
    }

    /// Returns the leader's key; nil if there is no leader to send.
    private static func sendLeader(in reply: EtcdReply, to call: EtcdCall) throws -> EtcdKeyRange? {
        guard let leader = try Etcdserverpb_RangeResponse(serializedBytes: reply.message).kvs.first else { return nil }
        try call.send(V3electionpb_LeaderResponse.with { $0.kv = leader }, at: reply)
        return EtcdKeyRange(Array(leader.key))
    }

    private static func oldest(in queue: EtcdKeyRange, at revision: Int64 = 0) -> EtcdCommand {
        var range = EtcdRange(queue)
        (range.target, range.order, range.limit, range.revision) = (.createRevision, .ascending, 1, revision)
        return .step(.range(range))
    }

    private static func entry(_ leader: V3electionpb_LeaderKey?) throws -> QueueEntry {
        guard let leader else { throw EtcdError(.unknown, #""leader" field must be provided"#) }
        return QueueEntry(key: Array(leader.key), lease: leader.lease, createRevision: leader.rev)
    }
}
