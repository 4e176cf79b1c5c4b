import KVBase
import KVRequests

/// A read or a program that is kept for later, with its own bytes.
struct HeldRequest: Sendable {
    let bytes: [UInt8]
    private(set) var item: RequestBatch.Item
    let shard: ShardID
    let epoch: Epoch
    let origin: Origin

    init(_ request: RoutedRequest, _ origin: Origin) {
        bytes = Array(request.bytes)
        item = request.item
        shard = request.shard
        epoch = request.epoch
        self.origin = origin
    }

    /// The request to resubmit once the time is logged.
    ///
    /// A read of many keys or fields then uses the logged time. Otherwise it could find another one expired, and wait
    /// again.
    var judged: HeldRequest {
        var judged = self
        judged.item.hasWaitedForTime = item.operation != .get && item.operation != .head
        return judged
    }

    var mayReadManyRows: Bool {
        guard item.operation == .collectionRead else { return item.operation == .transaction }
        return bytes.withUnsafeBytes { bytes in
            guard case .collection(let request) = try? Request(bytes, from: .logged).body else { return false }
            return !request.command.isQuick
        }
    }

    func withRequest(_ body: (RoutedRequest) -> Void) {
        bytes.withUnsafeBytes { body(RoutedRequest(bytes: $0, item: item, shard: shard, epoch: epoch)) }
    }
}
