import Glibc
import Synchronization
import Testing

@testable import kvbench

/// A fake server that replies `+OK` to each SET, but delays its first reply.
///
/// It counts every seven lines as one SET.
private final class StallingServer: Sendable {
    let port: UInt16
    private let listener: Int32

    init(listens: Bool = true) throws {
        listener = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_addr.s_addr = UInt32(0x7f00_0001).bigEndian
        var size = socklen_t(MemoryLayout<sockaddr_in>.size)
        let listener = listener
        port = try withUnsafeMutablePointer(to: &address) { pointer in
            try pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { raw in
                guard bind(listener, raw, size) == 0, !listens || listen(listener, 8) == 0,
                    getsockname(listener, raw, &size) == 0
                else { throw BenchmarkError("cannot listen: \(errno)") }
            }
            return UInt16(bigEndian: pointer.pointee.sin_port)
        }
    }

    deinit { close(listener) }

    /// Serves one connection, and sends no reply until `requests` requests have arrived.
    func serve(holdingBackFor requests: Int) {
        let connection = accept(listener, nil, nil)
        var buffer = [UInt8](repeating: 0, count: 65_536)
        var (lines, answered) = (0, 0)
        while true {
            let count = recv(connection, &buffer, buffer.count, 0)
            guard count > 0 else { break }
            lines += buffer[..<count].count { $0 == UInt8(ascii: "\n") }
            let whole = lines / 7
            guard whole >= requests else { continue }
            let replies = Array(String(repeating: "+OK\r\n", count: whole - answered).utf8)
            answered = whole
            _ = send(connection, replies, replies.count, Int32(MSG_NOSIGNAL))
        }
        close(connection)
    }
}

@Suite struct `an open loop` {
    @Test func `counts the wait of every request that a stall held up`() throws {
        let server = try StallingServer()
        let settings = LoadSettings(
            endpoints: [try LoadEndpoint("127.0.0.1:\(server.port)")],
            threads: 1,
            connections: 1,
            pipeline: 64,
            rate: 1_000,
            seconds: 1,
            requests: 60,
            warmupSeconds: 0,
            mix: try OperationMix("put=1"),
            keys: .init(order: .uniform, count: 10, bytes: 16),
            valueBytes: 8...8,
            seed: 1,
            timeoutSeconds: 60
        )
        // The server replies only after all 60 requests have arrived. On any machine, the first request has then waited
        // at least 59 ms.
        runThreads([{ server.serve(holdingBackFor: 60) }, { Self.put(settings) }])
        let tally = try #require(Self.result.withLock { $0 })
        let put = tally.kinds[Int(OperationMix.Kind.put.rawValue)]
        #expect(put.operations == 60)
        #expect(tally.failures.isEmpty)
        #expect(put.latencies.max >= 58_000_000)
        // Half of the requests waited about 30 ms or more; a closed loop would have seen only one slow request.
        #expect(put.latencies.valueAtPercentile(50) >= 28_000_000)
    }

    @Test func `a number of requests does not wait for ever for a server`() throws {
        let server = try StallingServer(listens: false)
        let arguments = ["--endpoints", "127.0.0.1:\(server.port)", "--requests", "1", "--timeout", "0.05"]
        let settings = try ClusterCommand.parse(arguments).settings()
        _ = withExtendedLifetime(server) { #expect(throws: BenchmarkError.self) { _ = try LoadRun.run(settings) } }
    }

    private static let result = Mutex<LoadTally?>(nil)

    private static func put(_ settings: LoadSettings) {
        do {
            let (tally, _, _) = try LoadRun.run(settings)
            result.withLock { $0 = tally }
        } catch {
            Issue.record("\(error)")
        }
    }
}
