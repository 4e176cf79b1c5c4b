import KVBase

/// A program's command on one key's collection, which reaches the shard without being decoded.
///
/// SAFETY: the key and the arguments are views; the caller keeps their bytes alive while using the call.
package struct CollectionCall {
    private let header: CollectionHeader
    private let slot: Slot
    private let flags: RequestFlags
    private let encodedArguments: UnsafeRawBufferPointer
    package let key: UnsafeRawBufferPointer

    /// Returns nil unless the command has one key, needs no `StringRules`, and the arguments certainly make a valid request.
    ///
    /// - Precondition: `encodedArguments` holds the `count` arguments after the command's name, each after its length.
    package init?(
        _ command: CollectionCommand,
        count: Int,
        encodedArguments: UnsafeRawBufferPointer,
        seed: UInt64,
        packedElementsMax: Int
    ) {
        var reader = ByteReader(encodedArguments)
        guard command.keyLayout == .first, !command.storesString, command.accepts(argumentCount: count),
            encodedArguments.count <= Limits.valueBytesMax,
            let key = try? reader.readLengthPrefixed(), key.count <= Limits.keyBytesMax
        else { return nil }
        header = CollectionHeader(command, packedElementsMax: packedElementsMax, seed: seed)
        flags = command.mayTrim ? .trimsInPlace : []
        (self.key, slot, self.encodedArguments) = (key, Slot(key: key), encodedArguments)
    }

    /// The call as a request, with views into the caller's bytes.
    package var request: Request { request(key: key, encodedArguments: encodedArguments) }

    /// The size of the encoded request.
    package var byteCount: Int {
        RequestHeader.byteCount + varintSize(UInt64(key.count)) + key.count + header.byteCount + encodedArguments.count
    }

    /// Writes the bytes that `RequestBatch.collection` would write, and returns the request with views into them.
    ///
    /// - Precondition: `bytes` has the size `byteCount`.
    package func encode(into bytes: UnsafeMutableRawBufferPointer) -> Request {
        precondition(bytes.count == byteCount, "a request does not fit its buffer")
        func copy(_ source: UnsafeRawBufferPointer, to offset: Int) -> UnsafeRawBufferPointer {
            let target = UnsafeMutableRawBufferPointer(rebasing: bytes[offset..<offset + source.count])
            target.copyMemory(from: source)
            return UnsafeRawBufferPointer(target)
        }
        RequestHeader.store(operation, flags, slot, in: bytes)
        let keyStart = bytes.store(varint: UInt64(key.count), at: RequestHeader.byteCount)
        let argumentsStart = header.store(in: bytes, at: keyStart + key.count)
        return request(key: copy(key, to: keyStart), encodedArguments: copy(encodedArguments, to: argumentsStart))
    }

    /// Calls `body` with the encoded request.
    package func withEncoded(_ body: (UnsafeRawBufferPointer) -> Void) {
        withUnsafeTemporaryAllocation(byteCount: byteCount, alignment: 1) { bytes in
            _ = encode(into: bytes)
            body(UnsafeRawBufferPointer(bytes))
        }
    }

    private var operation: Operation { header.command.isWrite ? .collectionWrite : .collectionRead }

    private func request(key: UnsafeRawBufferPointer, encodedArguments: UnsafeRawBufferPointer) -> Request {
        Request(operation, flags, slot, key, .collection(CollectionRequest(header, flags, encodedArguments)))
    }
}

extension CollectionRequest {
    fileprivate init(_ header: CollectionHeader, _ flags: RequestFlags, _ encodedArguments: UnsafeRawBufferPointer) {
        trimsInPlace = flags.contains(.trimsInPlace)
        (command, seed, self.encodedArguments, millisecondsAhead) = (header.command, header.seed, encodedArguments, 0)
        packedElementsMax = min(Int(header.packedElementsMax), CollectionLimits.packedElementsMax)
    }
}

extension Request {
    fileprivate init(
        _ operation: Operation,
        _ flags: RequestFlags,
        _ slot: Slot,
        _ key: UnsafeRawBufferPointer,
        _ body: Body
    ) {
        (self.operation, self.flags, self.slot, self.key, self.body) = (operation, flags, slot, key, body)
        strings = nil
    }
}
