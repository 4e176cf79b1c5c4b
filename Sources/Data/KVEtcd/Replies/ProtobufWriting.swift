import KVBase

// Replicas write etcd's responses themselves, so that no node has to decode and re-encode a long list. The field
// numbers are those of Protos/etcd, and all are below 16.

extension [UInt8] {
    /// Appends an integer field, unless it has the default value.
    mutating func append(field: UInt8, _ number: Int64) {
        guard number != 0 else { return }
        append(field << 3)
        append(number: number)
    }

    mutating func append(field: UInt8, _ flag: Bool) { append(field: field, flag ? 1 : 0) }

    /// Starts a field whose bytes follow later.
    mutating func append(field: UInt8, length: Int) {
        append(field << 3 | 2)
        append(varint: UInt64(length))
    }

    /// Appends a field with bytes or a message, even an empty one.
    mutating func append(field: UInt8, bytes: some Collection<UInt8>) {
        append(field << 3 | 2)
        append(varint: UInt64(bytes.count))
        append(contentsOf: bytes)
    }

    /// Appends a field of the type `KeyValue`.
    mutating func append(field: UInt8, key: [UInt8], _ head: EtcdHead, value: ArraySlice<UInt8>) {
        func size(_ number: Int64) -> Int { number == 0 ? 0 : 1 + varintSize(UInt64(bitPattern: number)) }
        let numbers = size(head.createRevision) + size(head.place.revision) + size(head.version) + size(head.lease)
        append(field << 3 | 2)
        append(varint: UInt64(numbers + size(Int64(key.count)) + key.count + size(Int64(value.count)) + value.count))
        append(fieldsOf: key, head, value: value)
    }

    @inline(__always)
    fileprivate mutating func append(fieldsOf key: [UInt8], _ head: EtcdHead, value: some Collection<UInt8>) {
        append(field: 1, bytes: key)
        append(field: 2, head.createRevision)
        append(field: 3, head.place.revision)
        append(field: 4, head.version)
        if !value.isEmpty { append(field: 5, bytes: value) }
        append(field: 6, head.lease)
    }
}

extension EtcdChange {
    /// Appends the `KeyValue` that etcd stores for this change; `row` is the change's row, which ends with the value.
    package func appendKeyValue(fromRow row: UnsafeRawBufferPointer, to message: inout [UInt8]) {
        let value = UnsafeRawBufferPointer(rebasing: row.suffix(head?.valueBytes ?? 0))
        message.append(fieldsOf: key, head ?? EtcdHead(), value: value)
    }
}

extension EtcdLease {
    /// Appends the `Lease` that etcd stores.
    package func appendMessage(id: Int64, to message: inout [UInt8]) {
        message.append(field: 1, id)
        message.append(field: 2, seconds)
    }
}
