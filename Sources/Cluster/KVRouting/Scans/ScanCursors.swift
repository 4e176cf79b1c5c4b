package import KVBase
import KVEnvironment
import KVNodeCore
import KVReplication
package import KVRequests
package import KVService

/// Finds the key at which a SCAN cursor resumes.
///
/// A cursor is stored on the node that issued it. Other nodes resolve the cursor by asking the issuing node.
///
/// The lookup is a proxied `get` of the cursor's eight bytes, addressed to a reserved group id. The reply is the key at
/// which the scan resumes. The lookup is never routed by slot or retried automatically.
///
/// SENDABLE: touched on the home scheduler only.
package final class ScanCursors: @unchecked Sendable {
    /// The cursor that a roll call looks up to learn whether a node is running; no scan ever gets it.
    package static let probeCursor: UInt64 = 0

    private let core: NodeCore
    private let router: Router

    init(_ core: NodeCore, _ router: Router) {
        self.core = core
        self.router = router
    }

    package var ownScanPositions: ScanPositions? { core.scanPositions }

    package func keepScanPosition(_ key: [UInt8], after previous: UInt64) -> UInt64 {
        core.scanPositions.keep(key, after: previous)
    }

    package func scanPosition(
        _ cursor: UInt64,
        completion: @escaping @Sendable (Result<[UInt8], ServiceError>) -> Void
    ) {
        if let known = core.scanPositions.find(cursor) { return completion(.success(known)) }
        core.home.perform { [self] in
            guard !ScanPositions.isOf(cursor, core.settings.node),
                let target = core.cluster.connected.keys.ordered().first(where: { ScanPositions.isOf(cursor, $0) }),
                router.forwardedCount < core.settings.proxiedRequestsMax
            else { return completion(.failure(ScanPositions.expired)) }
            ask(target, forCursor: cursor, sink: PositionReply(completion))
        }
    }

    /// Asks another node for the position of a cursor; the reply's tag is that node's id.
    package func ask(_ target: NodeID, forCursor cursor: UInt64, sink: any ReplySink) {
        assert(core.home.isCurrentOrIdle)
        var batch = RequestBatch()
        ScanPositions.bytes(of: cursor).withUnsafeBytes { batch.get($0, tag: 0) }
        guard let item = batch.items.first else { return }
        let deadline = core.requestDeadline
        batch.bytes.withUnsafeBytes { bytes in
            let request = RoutedRequest(bytes: bytes, item: item, shard: ShardID(0), epoch: Epoch(0))
            router.forwardLookup(
                request,
                origin: Origin(sink: sink, tag: target.rawValue, deadline: deadline),
                to: target
            )
        }
        core.turnEnd.ask()
    }

    /// Answers another node's cursor lookups and roll calls.
    func serveScanPositions(_ batch: borrowing RequestBatch, to proxy: IncomingProxy) {
        assert(core.home.isCurrentOrIdle)
        let items = batch.items
        batch.bytes.withUnsafeBytes { bytes in
            for item in items {
                let start = Int(item.offset)
                let view = UnsafeRawBufferPointer(rebasing: bytes[start..<(start + Int(item.length))])
                let cursor = (try? Request(view)).flatMap { ScanPositions.cursor(in: $0.key) }
                // Ignore the roll call if this node is about to stop, so that the caller does not count it towards a
                // quorum.
                if cursor == Self.probeCursor, core.lifecycle.shutdown.isImminent || core.lifecycle.retirement != nil {
                    continue
                }
                guard let key = cursor.flatMap(core.scanPositions.find) else {
                    proxy.complete(item.tag, .failed(ScanPositions.expired))
                    continue
                }
                key.withUnsafeBytes { proxy.complete(item.tag, Reply(.found, value: $0)) }
            }
        }
    }
}

/// Receives the reply to a cursor lookup, and passes the scan position to a callback.
private final class PositionReply: ReplySink {
    private let completion: @Sendable (Result<[UInt8], ServiceError>) -> Void

    init(_ completion: @escaping @Sendable (Result<[UInt8], ServiceError>) -> Void) { self.completion = completion }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        if let value = reply.value {
            completion(.success(Array(value)))
        } else {
            completion(.failure(reply.error ?? ScanPositions.expired))
        }
    }
}
