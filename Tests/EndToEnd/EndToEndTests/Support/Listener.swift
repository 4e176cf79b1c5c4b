import Foundation
import KVHistoryClient
import Testing

/// A listening socket on a free port.
final class Listener: Sendable {
    let port: Int
    private let descriptor: Int32

    init() throws {
        (descriptor, port) = try TakenPort.listen(backlog: 64)
    }

    deinit { close(descriptor) }

    /// The next connection; nil once stopped.
    func accept() -> Socket? {
        let accepted = Glibc.accept(descriptor, nil, nil)
        return accepted >= 0 ? Socket(accepted: accepted) : nil
    }

    func stop() { shutdown(descriptor, Int32(SHUT_RDWR)) }
}

/// Occupies a port with a listener that never answers.
final class TakenPort {
    let port: Int
    private let descriptor: Int32

    /// Pass 0 for any free port.
    init(_ port: Int = 0) throws {
        (descriptor, self.port) = try Self.listen(on: port, backlog: 1)
    }

    /// Listens on `port`, or on any free port if it is 0.
    ///
    /// Returns the descriptor and the actual port.
    static func listen(on port: Int = 0, backlog: Int32) throws -> (descriptor: Int32, port: Int) {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        var address = Socket.loopback(port)
        var length = socklen_t(MemoryLayout<sockaddr_in>.size)
        let bound = withUnsafeMutablePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(descriptor, $0, length) == 0 && Glibc.listen(descriptor, backlog) == 0
                    && getsockname(descriptor, $0, &length) == 0
            }
        }
        guard bound else {
            let number = errno
            close(descriptor)
            throw Socket.Failure(description: "bind: \(String(cString: strerror(number)))")
        }
        return (descriptor, Int(UInt16(bigEndian: address.sin_port)))
    }

    deinit { close(descriptor) }

    /// The port range that this process may use, which scripts/test passes as KV_PORTS=FROM-TO.
    ///
    /// The range is below Linux's ephemeral ports, so an outgoing connection cannot take a stopped node's port.
    private static let choice: Range<Int> = {
        let ends = ProcessInfo.processInfo.environment["KV_PORTS"]?.split(separator: "-").compactMap { Int($0) } ?? []
        return ends.count == 2 ? ends[0]..<ends[1] : 20_000..<32_000
    }()

    /// Ports that were free a moment ago and differ from each other.
    static func free(_ count: Int) throws -> [Int] {
        var taken: [TakenPort] = []
        for _ in 0..<(100 + count) where taken.count < count {
            if let port = try? TakenPort(Int.random(in: choice)) { taken.append(port) }
        }
        try #require(taken.count == count, "too few free ports")
        return withExtendedLifetime(taken) { taken.map(\.port) }
    }
}
