import KVBase
import KVRequests
import Testing

@Suite struct `a call of a command on collections` {
    private func withCall(
        _ command: CollectionCommand,
        _ arguments: [[UInt8]],
        seed: UInt64 = 0,
        _ body: (CollectionCall?) throws -> Void
    ) rethrows {
        var encoded: [UInt8] = []
        for argument in arguments { encoded.append(lengthPrefixed: argument) }
        try encoded.withUnsafeBytes { bytes in
            try body(
                CollectionCall(
                    command,
                    count: arguments.count,
                    encodedArguments: bytes,
                    seed: seed,
                    packedElementsMax: 7
                )
            )
        }
    }

    @Test(arguments: [CollectionCommand.hget, .lpush], [0, 1, 127, 128, 300])
    func `has the bytes and the fields of its request`(command: CollectionCommand, size: Int) throws {
        let arguments = [[UInt8](repeating: 107, count: size), [UInt8](repeating: 118, count: size)]
        var batch = RequestBatch()
        batch.collection(command, arguments, tag: 0, seed: UInt64(size), packedElementsMax: 7)
        try withCall(command, arguments, seed: UInt64(size)) { call in
            let call = try #require(call)
            var bytes = [UInt8](repeating: 0xee, count: call.byteCount)
            bytes.withUnsafeMutableBytes { bytes in
                for request in [call.encode(into: bytes), call.request] {
                    #expect(request.operation == batch.items[0].operation && request.slot == batch.items[0].slot)
                    #expect(Array(request.key) == arguments[0])
                    guard case .collection(let fields) = request.body else {
                        Issue.record("the request is not on collections")
                        continue
                    }
                    #expect(fields.command == command && fields.seed == UInt64(size) && fields.packedElementsMax == 7)
                    #expect(fields.arguments.map { Array($0) } == arguments)
                }
            }
            #expect(bytes == batch.bytes)
        }
    }

    @Test func `is refused with several keys, a wrong count or too many bytes`() {
        let refused: [(CollectionCommand, [[UInt8]])] = [
            (.rpoplpush, [[1], [2]]), (.hget, [[1]]),
            (.hget, [[UInt8](repeating: 1, count: Limits.keyBytesMax + 1), [2]]),
            (.lpush, [[1], [UInt8](repeating: 2, count: Limits.valueBytesMax + 1)]),
        ]
        for (command, arguments) in refused { withCall(command, arguments) { #expect($0 == nil) } }
    }
}
