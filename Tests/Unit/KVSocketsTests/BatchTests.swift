import Glibc
import KVListening
import NIOCore
import Testing

@testable import KVSockets

extension Loopback {
    /// Returns open connections; without `hasRing`, the loop behaves as if the kernel forbade io_uring.
    fileprivate func connect(_ count: Int, _ security: Security = .plain, hasRing: Bool) async throws -> [Connection] {
        _ = try await SocketSet.of(loop) { hasRing ? RingHandle() : nil }.get()
        var connections: [Connection] = []
        for _ in 0..<count { connections.append(try await connect(security)) }
        return connections
    }
}

/// The clients write without an `await` in between, so their input arrives in one poll.
@Suite struct BatchTests {
    private static let rings = RingHandle() == nil ? [false] : [false, true]

    @Test(arguments: rings, [3, 4, 35, 70])
    func `every stream of a turn gets its own input and output`(hasRing: Bool, count: Int) async throws {
        try await Loopback.run { loopback in
            let all = try await loopback.connect(count, hasRing: hasRing)
            for (index, connection) in all.enumerated() { connection.write("text \(index)") }
            try await loopback.until { all.allSatisfy { $0.server.text != "" } }
            SendBatch.run(connections: count) { for one in all { one.stream.send(one.server.bytes) } }
            try await loopback.until { all.map(\.client.text) == (0..<count).map { "text \($0)" } }
        }
    }

    @Test(arguments: [false, true])
    func `prepared loops use io_uring only if it is wanted and allowed`(isWanted: Bool) async throws {
        try await Loopback.run { loopback in
            let ringCount = try await SocketLoops.prepare(loopback.loop, usesIOURing: isWanted)
            #expect(ringCount == (isWanted && Self.rings.contains(true) ? 1 : 0))
            let connection = try await loopback.connect(.plain)
            connection.write("text")
            try await loopback.until { connection.server.text == "text" }
        }
    }

    @Test(arguments: rings)
    func `output waits for the end of a batch only with io_uring`(hasRing: Bool) async throws {
        try await Loopback.run { loopback in
            let all = try await loopback.connect(4, hasRing: hasRing)
            let set = try await SocketSet.of(loopback.loop).get()
            SendBatch.run(connections: 4) {
                for one in all { one.stream.send(ByteBuffer(string: "x")) }
                #expect(set.sends.count == (hasRing ? 4 : 0))
            }
            #expect(set.sends.count == 0)
        }
    }

    @Test(arguments: rings, [8_191, 8_192, 8_193, 50_000])
    func `input and output around the size of a slot arrive whole`(hasRing: Bool, size: Int) async throws {
        try await Loopback.run { loopback in
            let all = try await loopback.connect(5, hasRing: hasRing)
            let text = String(String(repeating: "0123456", count: size).prefix(size))
            for one in all { one.write(text) }
            try await loopback.until { all.allSatisfy { $0.server.text == text } }
            SendBatch.run(connections: 5) { for one in all { one.stream.send(one.server.bytes) } }
            try await loopback.until { all.allSatisfy { $0.client.text == text } }
        }
    }

    @Test(arguments: rings, [false, true])
    func `streams that another owner pauses keep their input for later`(hasRing: Bool, ends: Bool) async throws {
        try await Loopback.run { loopback in
            let all = try await loopback.connect(6, hasRing: hasRing)
            for one in all {
                one.server.onInput = { _ in for other in all { other.stream.setReading(false) } }
                one.write("held")
            }
            try await loopback.untilIdle()
            #expect(all.count { $0.server.text != "" } == 1)
            for one in all {
                one.server.onInput = { _ in }
                if ends { one.write(" back") }
                if ends { one.channel.close(mode: .output, promise: nil) } else { one.stream.setReading(true) }
            }
            try await loopback.until { all.allSatisfy { $0.server.text == (ends ? "held back" : "held") } }
        }
    }

    @Test(arguments: rings)
    func `streams that another owner closes get no input`(hasRing: Bool) async throws {
        try await Loopback.run { loopback in
            let all = try await loopback.connect(6, hasRing: hasRing)
            for one in all {
                one.server.onInput = { _ in for other in all { other.stream.close() } }
                one.write("lost")
            }
            try await loopback.until { all.allSatisfy(\.server.isClosed) }
            #expect(all.count { $0.server.text != "" } == 1)
        }
    }

    @Test(arguments: rings, Security.available)
    func `later writes and closes do not overtake a batch`(hasRing: Bool, security: Security) async throws {
        try await Loopback.run { loopback in
            let all = try await loopback.connect(5, security, hasRing: hasRing)
            let long = String(repeating: "c", count: 10_000)
            SendBatch.run(connections: 5) {
                for one in all { one.stream.send(ByteBuffer(string: "a")) }
                all[0].stream.close()
                all[1].stream.closeOutput()
                all[2].stream.closeWhenSent()
                all[3].stream.send(ByteBuffer(string: "b"))
                all[4].stream.send(ByteBuffer(string: long))
            }
            try await loopback.until { all.map(\.client.text) == ["a", "a", "a", "ab", "a" + long] }
            try await loopback.until { all.prefix(3).allSatisfy(\.client.hasInputEnded) }
        }
    }

    @Test(arguments: rings)
    func `a peer's input goes first, and an old client's before that of new ones`(hasRing: Bool) async throws {
        try await Loopback.run { loopback in
            var all = try await loopback.connect(6, hasRing: hasRing)
            for round in 1...FairInput.newReadsMax {
                all[5].write("x")
                try await loopback.until { all[5].server.text.count == round }
            }
            all.append(try await loopback.accept(.plain))
            all[6].server.isPeer = true
            all[6].stream.open(for: all[6].server)
            var order: [Int] = []
            for (number, one) in all.enumerated() {
                one.server.onInput = { _ in order.append(number) }
                one.write("x")
            }
            try await loopback.until { order.count == all.count }
            #expect(order.prefix(2) == [6, 5])
        }
    }

    @Test(arguments: rings)
    func `a full socket queues its part of a batch, and tells its owner`(hasRing: Bool) async throws {
        final class Owner: ByteStreamOwner {
            var hasQueueChanged = false

            func streamQueueChanged() { hasQueueChanged = true }
            func streamReceived(_ bytes: ByteBuffer) {}
            func streamInputEnded() {}
            func streamClosed() {}
        }
        try await Loopback.run { loopback in
            let others = try await loopback.connect(3, hasRing: hasRing)
            let (full, owner) = (try await loopback.accept(.plain), Owner())
            full.stream.open(for: owner)
            var (expected, rounds) = (ByteBuffer(), 0)
            while !owner.hasQueueChanged, rounds < 10_000 {
                rounds += 1
                let bytes = ByteBuffer(repeating: UInt8(rounds % 251), count: 7_001)
                expected.writeImmutableBuffer(bytes)
                SendBatch.run(connections: 4) {
                    full.stream.send(bytes)
                    for one in others { one.stream.send(ByteBuffer(string: "x")) }
                }
            }
            #expect((1...7_001).contains(full.stream.queuedBytes))
            try await loopback.until { full.client.bytes == expected }
            try await loopback.until { others.allSatisfy { $0.client.bytes.readableBytes == rounds } }
        }
    }

    @Test(arguments: rings)
    func `a reset fails only its own part of a batch`(hasRing: Bool) async throws {
        try await Loopback.run { loopback in
            let all = try await loopback.connect(5, hasRing: hasRing)
            all[1].reset()
            SendBatch.run(connections: 5) { for one in all { one.stream.send(ByteBuffer(string: "x")) } }
            try await loopback.until { all[1].server.isClosed && all.map(\.client.text) == ["x", "", "x", "x", "x"] }
            #expect((all[1].stream.failure as? IOError)?.errnoCode == ECONNRESET)
        }
    }
}
