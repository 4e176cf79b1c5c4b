import GRPCCore
import NIOCore
import NIOEmbedded
import Testing

@testable import KVGRPC

@Suite struct LastStreamTests {
    private func frame(_ type: UInt8, length: Int, _ payload: [UInt8] = []) -> [UInt8] {
        [UInt8(length >> 16), UInt8(length >> 8 & 255), UInt8(length & 255), type, 0, 0, 0, 0, 1] + payload
    }

    private func written(_ writes: [[UInt8]]) throws -> [[UInt8]] {
        let channel = EmbeddedChannel()
        try channel.pipeline.syncOperations.addHandler(ConnectionFrames(CallTable(channel, .small()) { _, _ in }))
        for bytes in writes { channel.writeAndFlush(ByteBuffer(bytes: bytes), promise: nil) }
        var found: [[UInt8]] = []
        while let bytes = try channel.readOutbound(as: ByteBuffer.self) { found.append(Array(buffer: bytes)) }
        return found
    }

    @Test func `the end of a connection never says that no call was looked at`() throws {
        let error = frame(7, length: 8, [0, 0, 0, 0, 0, 0, 0, 11])
        #expect(try written([error]) == [frame(7, length: 8, [127, 255, 255, 255, 0, 0, 0, 11])])
        let orderly = frame(7, length: 8, [0, 0, 0, 5, 0, 0, 0, 0])
        #expect(try written([orderly]) == [orderly])
    }

    @Test func `a value that looks like one is left alone, whole or in parts`() throws {
        let value = frame(7, length: 8, [0, 0, 0, 0, 0, 0, 0, 11])
        let writes = [
            frame(0, length: value.count), value, frame(0, length: 2 * value.count), value, value,
            frame(6, length: 8, Array(1...8)),
        ]
        #expect(try written(writes) == writes)
        let error = frame(7, length: 8, [0, 0, 0, 0, 0, 0, 0, 11])
        #expect(try written(writes + [error]).last?[9] == 127)
    }

    /// The HTTP/2 bytes of a client that opens `count` streams and immediately resets each one.
    private func abandonedCalls(_ count: Int) -> [UInt8] {
        var bytes = Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8) + [0, 0, 0, 4, 0, 0, 0, 0, 0]
        for number in 0..<UInt32(count) {
            let stream = withUnsafeBytes(of: (2 * number + 1).bigEndian) { Array($0) }
            // 0x83, 0x86 and 0x84 are HPACK's static table entries for POST, http and /.
            bytes += [0, 0, 3, 1, 4] + stream + [0x83, 0x86, 0x84]
            bytes += [0, 0, 4, 3, 0] + stream + [0, 0, 0, 8]
        }
        return bytes
    }

    /// Moves a frame to stream 0, which addresses the whole connection.
    private func ofConnection(_ frame: [UInt8]) -> [UInt8] {
        var frame = frame
        frame[8] = 0
        return frame
    }

    private func frames(_ bytes: [UInt8]) -> [(kind: UInt8, flags: UInt8, payload: [UInt8])] {
        var found: [(UInt8, UInt8, [UInt8])] = []
        var rest = bytes[...]
        while rest.count >= 9 {
            let head = Array(rest.prefix(9))
            let payload = rest.dropFirst(9).prefix(Int(head[0]) << 16 | Int(head[1]) << 8 | Int(head[2]))
            found.append((head[3], head[4], Array(payload)))
            rest = rest.dropFirst(9 + payload.count)
        }
        return found
    }

    @Test func `cancelled calls and pings end no connection; for another error no call is sent again by itself`()
        async throws
    {
        let ping = ofConnection(frame(6, length: 8, Array(1...8)))
        // Exceed the HTTP/2 library's limit of 200 for each of resets, pings and SETTINGS frames.
        let settings = ofConnection(frame(4, length: 0))
        let (pings, changes) = ((0..<400).flatMap { _ in ping }, (0..<300).flatMap { _ in settings })
        let bytes = abandonedCalls(900) + pings + changes
        try await GRPCHarness.run { harness in
            let found = frames(try await harness.exchange(ByteBuffer(bytes: bytes)))
            #expect(found.count { $0.kind == 6 && $0.flags == 1 && $0.payload == Array(1...8) } == 400)
            // The server must not send RST_STREAM (type 3), because the streams are already closed.
            #expect(!found.contains { $0.kind == 3 })
            let end = try #require(found.first { $0.kind == 7 })
            #expect(end.payload.prefix(4) == [127, 255, 255, 255])
        }
    }
}
