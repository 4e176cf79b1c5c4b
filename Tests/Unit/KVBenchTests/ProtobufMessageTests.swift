import Testing

@testable import kvbench

@Suite struct `protobuf messages of the gRPC loads` {
    @Test func `a member id of 64 bits is skipped, and absent fields are empty`() throws {
        let header: [UInt8] = [0x10] + repeatElement(0xff, count: 9) + [0x01, 0x18, 0xac, 0x02]
        let answer = ProtobufMessage(bytes: [0x0a, 14] + header[...])
        #expect(try answer.headerRevision == 300)
        #expect(try answer.firstReadKeyValue.modRevision == 0)
    }

    @Test(arguments: [[0x0a, 2, 0], [0x08], [0x08, 0x80], [0x0d, 0]] as [[UInt8]])
    func `a malformed message is an error`(bytes: [UInt8]) {
        #expect(throws: BenchmarkError.self) { try ProtobufMessage(bytes: bytes[...]).has(9) }
    }

    @Test func `a repeated field is found between others`() throws {
        var found: [[UInt8]] = []
        let message = ProtobufMessage(bytes: [0xff, 0x12, 1, 7, 0x08, 1, 0x12, 0, 0x12, 2, 8, 9].dropFirst())
        try message.forEach(2) { found.append(Array($0.bytes)) }
        #expect(found == [[7], [], [8, 9]])
    }

    @Test func `messages are found wherever the stream is cut`() {
        let stream: [UInt8] = [0, 0, 0, 0, 2, 8, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 9]
        for cut in stream.indices {
            var (buffer, found): (MessageBuffer, [[UInt8]]) = (MessageBuffer(), [])
            for piece in [stream[..<cut], stream[cut...]] {
                piece.withUnsafeBytes { buffer.take($0) { found.append(Array($0.bytes)) } }
            }
            #expect(found == [[8, 7], [], [9]])
        }
    }

    @Test func `an update compares the mod revision, and its value ends with the time`() throws {
        let request = ProtobufMessage(
            bytes: EtcdRequests(keyCount: 50, valueBytes: 200).update(42, at: 7, now: 99)[...]
        )
        let (comparison, value) = (try request[1], try request[2][2][2].bytes)
        #expect(try String(decoding: comparison[3].bytes, as: UTF8.self) == "/kvbench/objects/000000000000000042")
        #expect(try [comparison.number(2), comparison.number(6)] == [2, 7])
        #expect([value.count, EtcdRequests.number(endingIn: value)] == [200, 99])
    }
}
