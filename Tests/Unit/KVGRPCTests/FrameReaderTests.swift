import NIOCore
import Testing

@testable import KVGRPC

@Suite struct FrameReaderTests {
    private func frame(_ kind: UInt8, _ flags: UInt8, _ stream: UInt8, _ payload: [UInt8]) -> [UInt8] {
        [0, 0, UInt8(payload.count), kind, flags, 0, 0, 0, stream] + payload
    }

    @Test func `resets and pings are taken out, wherever the bytes are cut`() {
        let preface = Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8)
        // Payload bytes that look like a reset frame are just data.
        let data = frame(0, 0, 1, frame(3, 0, 5, [0, 0, 0, 8]))
        // Ping acknowledgments and frames of invalid length are left to the HTTP/2 library.
        let others = frame(6, 1, 0, Array(1...8)) + frame(3, 0, 7, [0]) + frame(6, 0, 0, [1])
        let bytes = preface + data + frame(3, 0, 9, [0, 0, 0, 8]) + frame(6, 0, 0, Array(1...8)) + others
        for offset in 0...bytes.count {
            var reader = FrameReader()
            var (rest, taken): ([UInt8], [FrameReader.Part]) = ([], [])
            for piece in [bytes[..<offset], bytes[offset...]] {
                var buffer = ByteBuffer(bytes: piece)
                while let part = reader.next(&buffer) {
                    if case .other(let other) = part { rest += Array(buffer: other) } else { taken.append(part) }
                }
            }
            #expect(rest == preface + data + others, "cut at \(offset)")
            #expect(taken == [.reset(9), .ping(0x0102_0304_0506_0708)], "cut at \(offset)")
        }
    }

    @Test func `who cancels too many calls is not heard for the rest of the second`() {
        var pace = CancellationPace()
        let start = NIODeadline.uptimeNanoseconds(5_000_000_000)
        for _ in 1..<CancellationPace.countMax { pace.note(start) }
        #expect(pace.pause(start) == nil)
        pace.note(start + .milliseconds(400))
        #expect(pace.pause(start + .milliseconds(400)) == .milliseconds(600))
        #expect(pace.pause(start + .seconds(1)) == nil)
        pace.note(start + .seconds(1))
        #expect(pace.pause(start + .seconds(1)) == nil)
    }
}
