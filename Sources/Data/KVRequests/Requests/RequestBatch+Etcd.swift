package import KVBase

extension RequestBatch {
    /// Adds an `etcdRead` or `etcdWrite` with the tag 0; `command` appends the encoded command.
    package mutating func etcd(
        _ operation: Operation,
        _ slot: Slot,
        _ consistency: Consistency,
        needsNoRoom: Bool,
        _ command: (inout [UInt8]) -> Void
    ) {
        add(operation, [], .empty, slot, tag: 0) { bytes in
            bytes.append(needsNoRoom ? 1 : 0)
            command(&bytes)
        }
        items[items.count - 1].consistency = consistency
    }
}
