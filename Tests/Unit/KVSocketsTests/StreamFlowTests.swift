import KVSockets
import KVTestSupport
import NIOCore
import Testing

@Suite struct StreamFlowTests {
    @Test(arguments: Security.available)
    func `a stream knows both addresses`(security: Security) async throws {
        try await Loopback.run { loopback in
            let connection = try await loopback.connect(security)
            #expect(connection.stream.localAddress == connection.channel.remoteAddress)
            #expect(connection.stream.remoteAddress == connection.channel.localAddress)
        }
    }

    @Test(arguments: Security.available)
    func `single bytes are answered one by one`(security: Security) async throws {
        try await Loopback.run { loopback in
            let connection = try await loopback.connect(security)
            connection.server.onInput = connection.stream.send
            for letter in "abcdefgh" {
                connection.write(String(letter))
                try await loopback.until { connection.client.text.last == letter }
            }
            #expect(connection.client.text == "abcdefgh")
        }
    }

    @Test(arguments: Security.available)
    func `input larger than one turn arrives whole`(security: Security) async throws {
        try await Loopback.run { loopback in
            let connection = try await loopback.connect(security)
            let text = String(repeating: "0123456", count: 200_000)
            connection.write(text)
            try await loopback.until { connection.server.bytes == ByteBuffer(string: text) }
        }
    }

    @Test(arguments: Security.available)
    func `a paused stream is idle, and reads when it resumes`(security: Security) async throws {
        try await Loopback.run { loopback in
            let connection = try await loopback.connect(security)
            connection.stream.setReading(false)
            connection.write("held")
            try await loopback.untilIdle()
            #expect(connection.server.text == "")
            connection.stream.setReading(true)
            try await loopback.until { connection.server.text == "held" }
        }
    }

    @Test(arguments: Security.available)
    func `a stream is unwritable and idle until its client reads`(security: Security) async throws {
        try await Loopback.run { loopback in
            let connection = try await loopback.connect(security)
            try connection.setClientReading(false)
            var count = 0
            repeat {
                count += connection.fillQueue()
                try await loopback.untilIdle()
            } while connection.stream.isWritable
            #expect(connection.stream.deliveredBytes < count)
            try connection.setClientReading(true)
            try await loopback.until { connection.client.bytes.readableBytes == count }
            #expect(connection.stream.isWritable && connection.stream.queuedBytes == 0)
            try await loopback.untilIdle()
        }
    }

    @Test(arguments: Security.available, [1, 2, 3] as [UInt64])
    func `queued output keeps its order`(security: Security, seed: UInt64) async throws {
        try await Loopback.run { loopback in
            let connection = try await loopback.connect(security)
            var numbers = Numbers(seed: seed)
            var expected = ByteBuffer(repeating: 7, count: connection.fillQueue())
            for _ in 0..<400 {
                let bytes = ByteBuffer(repeating: numbers.byte(), count: numbers.below(1 << numbers.below(19)))
                expected.writeImmutableBuffer(bytes)
                connection.stream.send(bytes)
                if numbers.below(40) == 0 { try await loopback.untilIdle() }
            }
            connection.stream.closeWhenSent()
            try await loopback.until { connection.client.hasInputEnded }
            #expect(connection.client.bytes == expected, "seed \(seed)")
        }
    }
}
