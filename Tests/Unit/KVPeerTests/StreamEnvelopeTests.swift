import KVTransport
import NIOCore
import Testing

@testable import KVPeer

/// The fast codec must agree with the generated code, in both directions.
@Suite struct StreamEnvelopeTests {
    private static let ofStream = Samples.messages.filter { message in
        switch message {
        case .raft, .requests, .replies: true
        case .snapshotChunk, .snapshotProgress, .call: false
        }
    }

    private func generated(_ messages: [PeerMessage]) throws -> ByteBuffer {
        var envelope = WireEnvelope()
        var payloads: [[UInt8]] = []
        for message in messages { envelope.messages.append(message.wire(payloads: &payloads)) }
        var buffer = ByteBuffer()
        try PeerFrameEncoder.encode(envelope, payloads: payloads, into: &buffer)
        return buffer
    }

    private func written(_ messages: [PeerMessage]) -> ByteBuffer? {
        var buffer = ByteBuffer()
        return StreamEnvelope.encode(messages[...], into: &buffer) ? buffer : nil
    }

    /// Strips a frame's header, and returns the body and the envelope's length.
    private func parts(_ frame: ByteBuffer) throws -> (body: ByteBuffer, envelopeBytes: Int) {
        var frame = frame
        let header = frame.readMultipleIntegers(endianness: .little, as: (UInt32, UInt32, UInt32).self)
        return (frame, Int(try #require(header).1))
    }

    @Test func `the bytes are those of the generated code, and come back`() throws {
        for messages in Self.ofStream.map({ [$0] }) + [Self.ofStream] {
            let frame = try generated(messages)
            #expect(written(messages) == frame)
            let (body, envelopeBytes) = try parts(frame)
            #expect(StreamEnvelope.decode(body, envelopeBytes: envelopeBytes) == messages)
        }
    }

    @Test func `other messages are for the generated code`() throws {
        for message in Samples.messages where !Self.ofStream.contains(message) {
            #expect(written([Self.ofStream[0], message]) == nil)
            let (body, envelopeBytes) = try parts(try generated([message]))
            #expect(StreamEnvelope.decode(body, envelopeBytes: envelopeBytes) == nil)
        }
    }

    @Test func `of changed bytes nothing is read that the generated code reads otherwise`() throws {
        var random = SplitMix(state: 12)
        var readCount = 0
        for _ in 0..<40_000 {
            let message = Self.ofStream[Int.random(in: 0..<Self.ofStream.count, using: &random)]
            var (body, envelopeBytes) = try parts(try generated([message]))
            for _ in 0..<Int.random(in: 1...2, using: &random) where envelopeBytes > 0 {
                let place = Int.random(in: 0..<envelopeBytes, using: &random)
                body.setInteger(UInt8.random(in: 0...255, using: &random), at: body.readerIndex + place)
            }
            guard let read = StreamEnvelope.decode(body, envelopeBytes: envelopeBytes) else { continue }
            readCount += 1
            var payload = body
            let envelope = payload.readBytes(length: envelopeBytes) ?? []
            let frame = PeerFrame(envelope: try WireEnvelope(serializedBytes: envelope), payload: payload)
            #expect(try PeerMessage.decode(frame) == read)
        }
        #expect(readCount > 1_000)
    }
}
