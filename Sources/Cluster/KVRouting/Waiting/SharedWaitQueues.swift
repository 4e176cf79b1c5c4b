import KVBase
import KVEnvironment
import KVRequests
import KVShard
import Synchronization

/// The leader's `WaitQueues`, which the home scheduler shares with the workers of the leader executor.
///
/// A worker only takes clients out of the queues. That causes no effect, so the home scheduler carries out all effects.
final class SharedWaitQueues: WaitingClients {
    /// Reports what became of a reserved client; the result is nil if it was not served.
    typealias Report = @Sendable (WaitQueues.Ticket, Result<OwnedReply, ServiceError>?) -> Void

    private final class Reservation: ReplySink {
        private let ticket: WaitQueues.Ticket
        private let client: Writers?
        private let report: Report
        private let isAnswered = Atomic(false)

        init(_ ticket: WaitQueues.Ticket, of client: Writers?, _ report: @escaping Report) {
            (self.ticket, self.client, self.report) = (ticket, client, report)
        }

        deinit { if !isAnswered.load(ordering: .acquiring) { report(ticket, nil) } }

        func writers(of tag: UInt64) -> Writers? { client }

        func complete(_ tag: UInt64, _ reply: borrowing Reply) {
            isAnswered.store(true, ordering: .releasing)
            report(ticket, reply.owned)
        }
    }

    private let queues = Mutex(WaitQueues())
    private let report: Report

    init(report: @escaping Report) { self.report = report }

    func withQueues<Value: Sendable>(_ body: (inout WaitQueues) -> Value) -> Value { queues.withLock { body(&$0) } }

    func isAwaited(_ key: UnsafeRawBufferPointer) -> Bool { withQueues { $0.isAwaited(Array(key)) } }

    func probes(of key: [UInt8]) -> [[UInt8]] { withQueues { $0.probes(of: key) } }

    func reserve(for key: [UInt8], probe: [UInt8], count: Int) -> ReservedClient? {
        let id = WaitQueues.QueueID(key: key, probe: probe)
        guard let (ticket, order, index, claim) = withQueues({ $0.reserve(in: id, count: count) }) else { return nil }
        var sources = Array(order.sources[...index])
        if let take = order.sources.jointStreamRead { sources = [.init(key: key, probe: probe, take: take)] }
        return ReservedClient(sources: sources, claim: claim, sink: Reservation(ticket, of: order.writers, report))
    }
}
