import NIOCore
import NIOPosix
import Testing

@testable import KVRedisCommands

struct ScriptPaceTests {
    private static func spin(_ nanoseconds: UInt64) {
        let begun = NIODeadline.now().uptimeNanoseconds
        while NIODeadline.now().uptimeNanoseconds < begun + nanoseconds {}
    }

    @Test func `something else has its turn between two long scripts, and none is forgotten`() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.any()
        let events = loop.makePromise(of: [String].self)
        loop.execute {
            let pace = ScriptPace(loop)
            let log = Log()
            for number in 0..<8 {
                pace.run {
                    // Run long enough that the loop must yield before the next script.
                    Self.spin(2_000_000)
                    log.events.append("script")
                    // A task that arrives while the script runs.
                    loop.execute { log.events.append("other") }
                    if number == 7 { loop.execute { events.succeed(log.events) } }
                }
            }
        }
        let found = try await events.futureResult.get()
        #expect(found == Array(repeating: ["script", "other"], count: 8).flatMap { $0 })
        try await group.shutdownGracefully()
    }

    @Test func `one that comes alone runs at once`() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.any()
        let order = try await loop.submit {
            let pace = ScriptPace(loop)
            let log = Log()
            for number in 0..<3 {
                pace.run { log.events.append("\(number)") }
                log.events.append("after \(number)")
            }
            return log.events
        }.get()
        #expect(order == ["0", "after 0", "1", "after 1", "2", "after 2"])
        try await group.shutdownGracefully()
    }
}

/// SENDABLE: touched on one event loop.
private final class Log: @unchecked Sendable {
    var events: [String] = []
}
