import KVSockets
import KVTLS
import KVTestSupport
import NIOCore
import NIOSSL
import Testing

@Suite(.enabled(if: Security.hasOpenSSL, "openssl is not installed")) struct SecuredStreamTests {
    @Test func `a plaintext client is told to use TLS`() async throws {
        try await Loopback.run { loopback in
            let connection = try await loopback.accept(.tls)
            connection.stream.open(for: connection.server)
            connection.write("PING\r\n")
            try await loopback.until { connection.client.hasInputEnded }
            #expect(connection.client.text.hasPrefix("-ERR this port speaks TLS"))
            connection.channel.close(promise: nil)
            try await loopback.until { connection.server.isClosed }
        }
    }

    @Test func `a broken record closes the stream`() async throws {
        try await Loopback.run { loopback in
            let connection = try await loopback.connect(.tls)
            let record = ByteBuffer(bytes: [0x17, 3, 3, 0, 32] + [UInt8](repeating: 1, count: 32))
            try connection.channel.pipeline.syncOperations.context(handlerType: NIOSSLClientHandler.self).writeAndFlush(
                NIOAny(record),
                promise: nil
            )
            try await loopback.until { connection.server.isClosed }
            #expect(connection.stream.failure is SessionError)
        }
    }

    @Test func `a reset during the handshake closes a refused stream`() async throws {
        try await Loopback.run { loopback in
            let connection = try await loopback.accept(.tls)
            connection.stream.open(for: connection.server)
            connection.stream.send(ByteBuffer(string: "full"))
            connection.stream.closeWhenSent()
            try loopback.startHandshake(connection)
            connection.reset()
            try await loopback.until { connection.server.isClosed }
        }
    }

    @Test func `random bytes never reach the owner`() async throws {
        try await Loopback.run { loopback in
            for seed in 0..<UInt64(40) {
                var numbers = Numbers(seed: seed)
                let connection = try await loopback.accept(.tls)
                connection.stream.open(for: connection.server)
                var bytes = ByteBuffer(bytes: [0x16, 3, 1, 0, 40, 1, 0, 0, 36].prefix(numbers.below(10)))
                for _ in 0..<numbers.below(100) { bytes.writeInteger(numbers.byte()) }
                connection.channel.writeAndFlush(bytes, promise: nil)
                connection.channel.close(promise: nil)
                try await loopback.until { connection.server.isClosed }
                #expect(connection.server.text == "", "seed \(seed)")
            }
        }
    }
}
