import FoundationEssentials
import KVEtcd
import SwiftProtobuf

/// A key in the queue for a lock or an election.
///
/// The oldest key under `name/` wins, as in etcd's Go client.
struct QueueEntry {
    var key: [UInt8]
    var lease: Int64
    /// 0 while the key does not exist.
    var createRevision: Int64

    static func queue(_ name: Data) -> EtcdKeyRange { EtcdKeyRange(prefix: name + [UInt8(ascii: "/")]) }

    /// Runs `step` if the key still has its `createRevision`.
    func ifUnchanged(_ step: EtcdStep, else other: [EtcdStep] = []) -> EtcdCommand {
        let comparison = EtcdComparison(EtcdKeyRange(key), .createRevision, .equal, createRevision)
        return .step(.transaction(EtcdTransaction(if: [comparison], then: [step], else: other)))
    }

    func put(_ value: Data) -> EtcdStep { .put(EtcdPut(key, Array(value), lease: lease)) }

    var deletion: EtcdCommand { ifUnchanged(.delete(EtcdKeyRange(key), returnsPrevious: false)) }
}

/// Joins a queue, and waits until all older keys are gone.
///
/// If the call ends first, the key that it created is deleted.
///
/// SENDABLE: used only on the call's event loop.
final class Contender: LastingCall, @unchecked Sendable {
    typealias Response = @Sendable (QueueEntry) -> any Message

    /// etcd grants a lease of this length if the client names none.
    private static let leaseSeconds: Int64 = 60
    private static let expired = EtcdError(.unknown, "mutex: session is expired")

    private let call: EtcdCall
    private let queue: EtcdKeyRange
    /// The candidate's value in an election; nil for a lock.
    private let value: Data?
    private let response: Response
    private var entry = QueueEntry(key: [], lease: 0, createRevision: 0)
    /// The revision at which the value was written, which a campaign's response reports, as in etcd.
    private var valueRevision: Int64 = 0
    private var owesDeletion = false
    private var isGivingUp = false
    private var waiter: ChangeWaiter?

    init(_ call: EtcdCall, name: Data, value: Data?, response: @escaping Response) {
        (self.call, queue, self.value, self.response) = (call, QueueEntry.queue(name), value, response)
    }

    func start(lease: Int64) throws {
        try call.caller.require { $0.allows(.read, queue) }
        call.lasting = self
        guard lease != 0 else {
            return try call.run(.grant(lease: 0, seconds: Self.leaseSeconds)) { [self] in
                try join(lease: Etcdserverpb_LeaseGrantResponse(serializedBytes: $0.message).id)
            }
        }
        try join(lease: lease)
    }

    func mayStopNow() -> Bool {
        giveUp(EtcdError.stopped)
        return false
    }

    func callEnded() { giveUp(EtcdError.stopped) }

    private func join(lease: Int64) throws {
        (entry.key, entry.lease) = (queue.key + String(lease, radix: 16).utf8, lease)
        let read = EtcdStep.range(EtcdRange(EtcdKeyRange(entry.key)))
        try run(entry.ifUnchanged(entry.put(value ?? Data()), else: [read])) { [self] answer, reply in
            let existing = answer.responses.first?.responseRange.kvs.first
            (entry.createRevision, owesDeletion) = (existing?.createRevision ?? reply.revision, answer.succeeded)
            valueRevision = reply.revision
            guard let value, let existing, existing.value != value else { return try look() }
            try run(entry.ifUnchanged(entry.put(value))) { [self] _, reply in
                valueRevision = reply.revision
                try look()
            }
        }
    }

    /// Waits only for the next older key, so that a release wakes one contender.
    private func look() throws {
        var older = EtcdRange(queue)
        (older.target, older.order, older.limit, older.isKeysOnly) = (.createRevision, .descending, 1, true)
        older.createRevisionMax = entry.createRevision - 1
        try run(entry.ifUnchanged(.range(older))) { [self] answer, reply in
            guard !isGivingUp else { return }
            guard answer.succeeded else { throw Self.expired }
            guard let previous = answer.responses.first?.responseRange.kvs.first else {
                owesDeletion = false
                var header = reply
                if value != nil { header.revision = valueRevision }
                return try call.send(response(entry), at: header)
            }
            var watch = EtcdWatch(EtcdKeyRange(Array(previous.key)), from: reply.revision + 1)
            watch.omitsPuts = true
            waiter = ChangeWaiter(watch, for: call) { [self] result in
                do {
                    _ = try result.get()
                    try look()
                } catch { giveUp(error) }
            }
        }
    }

    /// Runs a command and passes its response to `next`.
    ///
    /// Unlike `EtcdCall.run`, this continues after the call has ended, because a key that the command created must then
    /// be deleted.
    private func run(
        _ command: EtcdCommand,
        then next: @escaping @Sendable (Etcdserverpb_TxnResponse, EtcdReply) throws -> Void
    ) throws {
        guard !isGivingUp else { throw EtcdError.stopped }
        try call.authorize(command) { [self] in
            call.server.keyspace.run(command) { [self] result in
                call.onLoop { [self] in
                    do { try next(.init(serializedBytes: result.get().message), result.get()) } catch { giveUp(error) }
                }
            }
        }
    }

    /// Deletes the key before answering, because the client may try again with the same key at another node.
    private func giveUp(_ error: any Error) {
        isGivingUp = true
        waiter.take()?.callEnded()
        guard exchange(&owesDeletion, with: false) else { return call.attempt { throw error } }
        call.server.keyspace.run(entry.deletion, completion: call.resuming { _ in throw error })
    }
}
