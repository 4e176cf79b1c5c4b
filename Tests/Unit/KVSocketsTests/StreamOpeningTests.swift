import Glibc
import KVListening
import KVSockets
import Logging
import NIOCore
import Testing

extension Loopback {
    /// Returns a paused listener that echoes all input.
    fileprivate func pausedEcho() async throws -> SocketListener {
        try await SocketListener(
            host: "127.0.0.1",
            port: 0,
            on: loop,
            keepAliveDelay: .zero,
            policy: AcceptPolicy(Logger(label: "test"), nil),
            isPaused: true
        ) { stream in
            let owner = Recorder()
            owner.onInput = stream.send
            stream.open(for: owner)
        }
    }

    fileprivate func dial(_ listener: SocketListener) async throws -> any ByteStream {
        let dialed = loop.makePromise(of: NIOLoopBound<any ByteStream>.self)
        SocketDialer.dial(host: "127.0.0.1", port: listener.address.port ?? 0, timeout: .seconds(20), on: loop) {
            dialed.completeWith($0.map { NIOLoopBound($0, eventLoop: $0.eventLoop) })
        }
        return try await dialed.futureResult.get().value
    }
}

@Suite struct StreamOpeningTests {
    @Test func `a paused listener is idle, and serves a dialed stream when it resumes`() async throws {
        try await Loopback.run { loopback in
            let listener = try await loopback.pausedEcho()
            let (stream, owner) = (try await loopback.dial(listener), Recorder())
            #expect(stream.remoteAddress == listener.address)
            stream.open(for: owner)
            stream.send(ByteBuffer(string: "early"))
            for _ in 0..<3 { try await loopback.untilIdle() }
            #expect(owner.text == "")
            listener.resume()
            try await loopback.until { owner.text == "early" }
        }
    }

    @Test func `closing a paused listener resets the waiting streams`() async throws {
        try await Loopback.run { loopback in
            let listener = try await loopback.pausedEcho()
            let (stream, owner) = (try await loopback.dial(listener), Recorder())
            stream.open(for: owner)
            listener.close()
            listener.resume()
            try await loopback.until { owner.isClosed }
            #expect((stream.failure as? IOError)?.errnoCode == ECONNRESET)
        }
    }

    @Test func `dialing fails while the loop shuts down`() async throws {
        try await confirmation { failed in
            try await Loopback.run { loopback in
                let port = try await loopback.pausedEcho().address.port ?? 0
                let connection = try await loopback.connect(.plain)
                connection.server.onClose = { [loop = loopback.loop] in
                    SocketDialer.dial(host: "127.0.0.1", port: port, timeout: .seconds(20), on: loop) {
                        if case .failure = $0 { failed() }
                    }
                }
            }
        }
    }
}
