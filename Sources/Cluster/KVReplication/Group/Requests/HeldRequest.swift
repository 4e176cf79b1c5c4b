import KVBase
import KVRequests
import KVShard

/// A read or a program that is kept for later; it owns the request's bytes.
struct HeldRequest: Sendable {
    let bytes: [UInt8]
    private(set) var item: RequestBatch.Item
    private(set) var shard: ShardID
    private(set) var epoch: Epoch
    let origin: Origin

    init(_ request: RoutedRequest, _ origin: Origin) {
        self.init(request, keptAs: SharedBytes.keep(request.bytes), origin)
    }

    init(_ request: RoutedRequest, keptAs bytes: [UInt8], _ origin: Origin) {
        self.bytes = bytes
        item = request.item
        shard = request.shard
        epoch = request.epoch
        self.origin = origin
    }

    /// A copy of this request to resubmit once the leader has advanced the logged time.
    ///
    /// If the request reads many keys or fields, the copy checks expiry against the logged time instead of the clock.
    /// Otherwise another key could expire in the meantime and make the read wait again.
    var judged: HeldRequest {
        var judged = self
        judged.item.hasWaitedForTime = item.operation != .get && item.operation != .head
        return judged
    }

    /// A copy of this request, addressed to the shard that now owns its slot.
    func relocated(by locate: ShardLocator) -> HeldRequest {
        var moved = self
        (moved.shard, _, moved.epoch) = locate(item.slot)
        return moved
    }

    var mayReadManyRows: Bool {
        if item.operation == .etcdRead { return bytes.withUnsafeBytes(Request.walksEtcdRange) }
        guard item.operation == .collectionRead else { return item.operation == .transaction }
        return bytes.withUnsafeBytes { bytes in
            guard case .collection(let request) = try? Request(bytes, from: .logged).body else { return false }
            return !request.command.isQuick
        }
    }

    func withRequest(_ body: (RoutedRequest) -> Void) {
        SharedBytes.lend(bytes) { body(RoutedRequest(bytes: $0, item: item, shard: shard, epoch: epoch)) }
    }
}
