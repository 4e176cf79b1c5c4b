import Glibc
import KVSockets
import NIOCore
import Testing

@Suite struct StreamClosingTests {
    @Test(arguments: Security.available)
    func `a half close ends a pause, and the reply still arrives`(security: Security) async throws {
        try await Loopback.run { loopback in
            let connection = try await loopback.connect(security)
            connection.stream.setReading(false)
            connection.write("last")
            connection.channel.close(mode: .output, promise: nil)
            try await loopback.until { connection.server.hasInputEnded }
            try await loopback.untilIdle()
            connection.stream.send(connection.server.bytes)
            try await loopback.until { connection.client.text == "last" }
        }
    }

    @Test func `a stream knows of a close that its owner has not read`() async throws {
        try await Loopback.run { loopback in
            let connection = try await loopback.accept(.plain)
            defer { connection.stream.close() }
            #expect(!connection.stream.hasEndArrived)
            connection.channel.close(mode: .output, promise: nil)
            try await loopback.until { connection.stream.hasEndArrived }
        }
    }

    @Test(arguments: Security.available)
    func `closing the output sends the queue and keeps reading`(security: Security) async throws {
        try await Loopback.run { loopback in
            let connection = try await loopback.connect(security)
            let count = connection.fillQueue()
            connection.stream.closeOutput()
            try await loopback.until { connection.client.hasInputEnded }
            #expect(connection.client.bytes.readableBytes == count)
            connection.write("more")
            try await loopback.until { connection.server.text == "more" }
        }
    }

    @Test(arguments: Security.available)
    func `the queue is sent even if both sides end their output`(security: Security) async throws {
        try await Loopback.run { loopback in
            let connection = try await loopback.connect(security)
            let count = connection.fillQueue()
            connection.stream.closeOutput()
            connection.channel.close(mode: .output, promise: nil)
            try await loopback.until { connection.client.hasInputEnded && connection.server.isClosed }
            #expect(connection.client.bytes.readableBytes == count)
            #expect(connection.stream.failure == nil)
        }
    }

    @Test(arguments: Security.available)
    func `closing drops the queue, and later calls do nothing`(security: Security) async throws {
        try await Loopback.run { loopback in
            let connection = try await loopback.connect(security)
            connection.fillQueue()
            connection.stream.close()
            connection.stream.send(ByteBuffer(string: "late"))
            connection.stream.closeOutput()
            connection.stream.closeWhenSent()
            connection.stream.close()
            #expect(connection.server.isClosed && connection.stream.queuedBytes == 0)
            try await loopback.until { connection.client.hasInputEnded }
        }
    }

    @Test(arguments: Security.available)
    func `an owner may close while it receives`(security: Security) async throws {
        try await Loopback.run { loopback in
            let connection = try await loopback.connect(security)
            connection.server.onInput = { [stream = connection.stream] _ in stream.close() }
            connection.write(String(repeating: "x", count: 200_000))
            try await loopback.until { connection.server.isClosed }
        }
    }

    @Test(arguments: Security.available)
    func `a reset closes a paused stream that waits to send`(security: Security) async throws {
        try await Loopback.run { loopback in
            let connection = try await loopback.connect(security)
            connection.stream.setReading(false)
            connection.fillQueue()
            connection.stream.closeWhenSent()
            connection.reset()
            try await loopback.until { connection.server.isClosed }
            try await loopback.untilIdle()
        }
    }

    @Test(arguments: Security.available)
    func `a failed write does not lose the input before a reset`(security: Security) async throws {
        try await Loopback.run { loopback in
            let connection = try await loopback.connect(security)
            connection.write("last")
            connection.reset()
            connection.stream.send(ByteBuffer(string: "reply"))
            try await loopback.until { connection.server.isClosed }
            #expect(connection.server.text == "last")
            #expect((connection.stream.failure as? IOError)?.errnoCode == ECONNRESET)
        }
    }

    @Test(arguments: Security.available)
    func `a client that is refused before any handshake reads why`(security: Security) async throws {
        try await Loopback.run { loopback in
            let connection = try await loopback.accept(security)
            connection.stream.open(for: nil)
            connection.stream.send(ByteBuffer(string: "full"))
            connection.stream.closeWhenSent()
            if security == .tls { try loopback.startHandshake(connection) }
            try await loopback.until { connection.client.hasInputEnded }
            #expect(connection.client.text == "full")
        }
    }

    @Test(arguments: Security.available)
    func `a closed stream and its owner are freed`(security: Security) async throws {
        try await Loopback.run { loopback in
            weak var stream: (any ByteStream)?
            weak var owner: Recorder?
            do {
                let connection = try await loopback.connect(security)
                (stream, owner) = (connection.stream, connection.server)
                connection.server.onInput = connection.stream.send
                connection.reset()
            }
            try await loopback.until { stream == nil && owner == nil }
        }
    }

    @Test(arguments: Security.available)
    func `a loop that shuts down closes its streams`(security: Security) async throws {
        let owner = try await Loopback.run { loopback in
            let connection = try await loopback.connect(security)
            try connection.setClientReading(false)
            connection.fillQueue()
            return connection.server
        }
        #expect(owner.isClosed)
    }
}
