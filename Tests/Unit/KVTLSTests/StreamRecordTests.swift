import KVTestSupport
import NIOCore
import NIOEmbedded
import Testing

@testable import KVTLS

@Suite(.enabled(if: Certificates.canBeMade, "openssl is not installed")) struct StreamRecordTests {
    private let node: TLSContexts

    init() async throws {
        let certificates = try await Certificates(["n1"])
        defer { certificates.remove() }
        node = try certificates.contexts("n1")
    }

    @Test func `a port check is not a failure`() throws {
        let wire = try Wire(from: node, to: node)
        wire.acceptor.socket.endInput()
        #expect(wire.acceptor.isClosed && wire.acceptor.failure == nil)
    }

    @Test func `a plaintext peer gets no answer`() throws {
        let wire = try Wire(from: node, to: node)
        wire.acceptor.receive("kvpeer".utf8)
        #expect(wire.acceptor.isClosed && wire.acceptor.records == [])
        #expect(wire.acceptor.failure == "the other side sent plaintext, but this port requires TLS")
    }

    @Test func `a dialed node without TLS is named as the cause`() throws {
        let wire = try Wire(from: node, to: node)
        wire.dialer.receive("KVPEER answers".utf8)
        #expect(wire.dialer.failure?.contains("the other node does not use TLS") == true)
    }

    @Test func `an end during the handshake is a failure`() throws {
        let wire = try Wire(from: node, to: node)
        wire.dialer.socket.endInput()
        #expect(wire.dialer.isClosed && wire.dialer.failure == "TLS: the connection closed during the handshake")
    }

    @Test func `only an unfinished handshake times out`() throws {
        let (silent, settled) = (try Wire(from: node, to: node), try Wire(from: node, to: node).settle())
        for wire in [silent, settled] { wire.loop.advanceTime(by: .seconds(10)) }
        #expect(silent.dialer.isClosed && silent.acceptor.isClosed)
        #expect(!settled.dialer.isClosed && !settled.acceptor.isClosed)
    }

    @Test(arguments: [true, false])
    func `the input ends once, with or without close_notify`(notifies: Bool) throws {
        let wire = try Wire(from: node, to: node).settle()
        wire.dialer.send("!")
        if notifies { wire.dialer.stream.closeOutput() }
        wire.settle().acceptor.socket.endInput()
        #expect(wire.acceptor.text == "hello!" && wire.acceptor.inputEndCount == 1)
        #expect(!wire.acceptor.isClosed && wire.acceptor.failure == nil)
    }

    @Test func `a partial record counts as input that has reached the host`() throws {
        let wire = try Wire(from: node, to: node).settle()
        wire.dialer.send(String(repeating: "x", count: 1_000))
        let record = wire.dialer.takeRecords()
        wire.acceptor.receive(record.dropLast())
        #expect(wire.acceptor.stream.pendingInputBytes >= 1_000)
        wire.acceptor.receive(record.suffix(1))
        #expect(wire.acceptor.stream.pendingInputBytes == 0)
    }

    @Test func `a repeated record closes the stream`() throws {
        let wire = try Wire(from: node, to: node).settle()
        wire.dialer.send("!")
        let record = wire.dialer.takeRecords()
        for _ in 0..<2 { wire.acceptor.receive(record) }
        #expect(wire.acceptor.text == "hello!" && wire.acceptor.isClosed)
    }

    @Test func `a failure does not disturb the other streams of its thread`() throws {
        let (broken, sound) = (try Wire(from: node, to: node).settle(), try Wire(from: node, to: node).settle())
        sound.dialer.send("!")
        let record = sound.dialer.takeRecords()
        sound.acceptor.receive(record.prefix(7))
        broken.acceptor.receive(record)
        for byte in record.dropFirst(7) { sound.acceptor.receive([byte]) }
        #expect(broken.acceptor.isClosed && sound.acceptor.text == "hello!")
    }

    @Test(arguments: [1, 2, 3] as [UInt64])
    func `records may be cut anywhere`(seed: UInt64) throws {
        var numbers = Numbers(seed: seed)
        let wire = try Wire(from: node, to: node)
        var expected = Array("hello".utf8)
        for round in 0..<60 {
            let bytes = [UInt8](repeating: numbers.byte(), count: numbers.below(1 << numbers.below(19)))
            expected += bytes
            for (from, to) in [(wire.dialer, wire.acceptor), (wire.acceptor, wire.dialer)] {
                from.stream.send(ByteBuffer(bytes: bytes))
                var rest = from.takeRecords()[...]
                while !rest.isEmpty {
                    let part = rest.prefix(1 + numbers.below(1 << numbers.below(round < 2 ? 8 : 17)))
                    to.receive(part)
                    rest = rest.dropFirst(part.count)
                }
            }
        }
        #expect(wire.dialer.received == expected && wire.acceptor.received == expected, "seed \(seed)")
    }

    @Test func `changed bytes never reach the owner`() throws {
        for seed in 0..<UInt64(200) {
            var numbers = Numbers(seed: seed)
            let (wire, damagedStep) = (try Wire(from: node, to: node), numbers.below(6))
            for step in 0..<8 {
                let (from, to) = step.isMultiple(of: 2) ? (wire.dialer, wire.acceptor) : (wire.acceptor, wire.dialer)
                from.send("\(step)")
                var records = from.takeRecords()
                if step == damagedStep { numbers.mutate(&records) }
                to.receive(records)
            }
            #expect(
                "hello0246".hasPrefix(wire.acceptor.text) && "hello1357".hasPrefix(wire.dialer.text),
                "seed \(seed)"
            )
        }
    }
}
