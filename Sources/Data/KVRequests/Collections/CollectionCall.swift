import KVBase

/// A program's command on one key's collection, which reaches the shard without being decoded.
///
/// SAFETY: the key and the arguments are views; the caller keeps their bytes alive while using the call.
package struct CollectionCall {
    private let command: CollectionCommand
    private let packedElementsMax: UInt8
    private let seed: UInt64
    private let slot: Slot
    private let encodedArguments: UnsafeRawBufferPointer
    package let key: UnsafeRawBufferPointer

    /// Returns nil unless the command has one key, and the arguments certainly make a valid request.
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
        guard command.keyLayout == .first, command.accepts(argumentCount: count),
            encodedArguments.count <= Limits.valueBytesMax,
            let key = try? reader.readLengthPrefixed(), key.count <= Limits.keyBytesMax
        else { return nil }
        (self.command, self.seed, self.encodedArguments) = (command, seed, encodedArguments)
        (self.key, slot, self.packedElementsMax) = (key, Slot(key: key), UInt8(clamping: packedElementsMax))
    }

    /// The call as a request, with views into the caller's bytes.
    package var request: Request { request(key: key, encodedArguments: encodedArguments) }

    /// The size of the encoded request.
    package var byteCount: Int {
        4 + varintSize(UInt64(key.count)) + key.count + 3 + varintSize(seed) + encodedArguments.count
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
        (bytes[0], bytes[1]) = (operation.rawValue, 0)
        bytes.storeBytes(of: slot.rawValue.littleEndian, toByteOffset: 2, as: UInt16.self)
        let keyStart = bytes.store(varint: UInt64(key.count), at: 4)
        let fields = keyStart + key.count
        (bytes[fields], bytes[fields + 1], bytes[fields + 2]) = (command.rawValue, packedElementsMax, 0)
        let argumentsStart = bytes.store(varint: seed, at: fields + 3)
        return request(key: copy(key, to: keyStart), encodedArguments: copy(encodedArguments, to: argumentsStart))
    }

    /// Calls `body` with the encoded request.
    package func withEncoded(_ body: (UnsafeRawBufferPointer) -> Void) {
        withUnsafeTemporaryAllocation(byteCount: byteCount, alignment: 1) { bytes in
            _ = encode(into: bytes)
            body(UnsafeRawBufferPointer(bytes))
        }
    }

    private var operation: Operation { command.isWrite ? .collectionWrite : .collectionRead }

    private func request(key: UnsafeRawBufferPointer, encodedArguments: UnsafeRawBufferPointer) -> Request {
        let fields = CollectionRequest(command, packedElementsMax, seed: seed, encodedArguments)
        return Request(operation, slot, key, .collection(fields))
    }
}

extension CollectionRequest {
    fileprivate init(
        _ command: CollectionCommand,
        _ packedElementsMax: UInt8,
        seed: UInt64,
        _ encodedArguments: UnsafeRawBufferPointer
    ) {
        (self.command, self.seed, self.encodedArguments, millisecondsAhead) = (command, seed, encodedArguments, 0)
        self.packedElementsMax = min(Int(packedElementsMax), CollectionLimits.packedElementsMax)
    }
}

extension Request {
    fileprivate init(_ operation: Operation, _ slot: Slot, _ key: UnsafeRawBufferPointer, _ body: Body) {
        (self.operation, flags, self.slot, self.key, self.body) = (operation, [], slot, key, body)
    }
}
