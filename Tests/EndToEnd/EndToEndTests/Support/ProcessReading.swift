import Foundation
import Testing

/// The memory, descriptors and CPU time that a process uses.
struct ProcessReading: CustomStringConvertible {
    let residentBytes: Int
    let residentBytesPeak: Int
    let descriptors: Int
    let processorSeconds: Double

    init(_ pid: Int32) throws {
        let status = try String(contentsOfFile: "/proc/\(pid)/status", encoding: .utf8)
        func bytes(_ name: String) throws -> Int {
            let line = try #require(status.split(separator: "\n").first { $0.hasPrefix(name) })
            return (Int(line.split(whereSeparator: \.isWhitespace).dropFirst().first ?? "") ?? 0) << 10
        }
        (residentBytes, residentBytesPeak) = try (bytes("VmRSS:"), bytes("VmHWM:"))
        // The user and system times are the 12th and 13th fields after the parenthesized process name.
        let statistics = try String(contentsOfFile: "/proc/\(pid)/stat", encoding: .utf8)
        let fields = statistics[(statistics.lastIndex(of: ")") ?? statistics.startIndex)...].split(separator: " ")
        processorSeconds =
            Double(fields[12...13].compactMap { Int($0) }.reduce(0, +)) / Double(sysconf(Int32(_SC_CLK_TCK)))
        descriptors = try FileManager.default.contentsOfDirectory(atPath: "/proc/\(pid)/fd").count
    }

    var description: String { "\(residentBytes >> 20) MiB, \(descriptors) descriptors" }
}

/// The number of connections that the server on a local IPv4 port has not closed.
func establishedConnections(to port: Int) throws -> Int {
    // The kernel returns this table one page at a time.
    let file = try FileHandle(forReadingFrom: URL(fileURLWithPath: "/proc/net/tcp"))
    var table = Data()
    while let page = try file.read(upToCount: 1 << 16), !page.isEmpty { table += page }
    return String(decoding: table, as: UTF8.self).split(separator: "\n").dropFirst().count { line in
        // The second field is the local address and the fourth the state, both in hexadecimal.
        let fields = line.split(separator: " ")
        return Int(fields[1].suffix(4), radix: 16) == port && fields[3] == "01"
    }
}

extension TestCluster {
    func processID(_ id: Int) throws -> Int32 {
        let text = try String(contentsOf: folder.file("n\(id).pid"), encoding: .utf8)
        return try #require(Int32(text.trimmingCharacters(in: .whitespacesAndNewlines)))
    }

    func reading(_ id: Int) throws -> ProcessReading { try ProcessReading(processID(id)) }
}

/// A large number of connections to one local port, held as raw descriptors.
final class ConnectionCrowd {
    private var descriptors: [Int32] = []

    var count: Int { descriptors.count }

    /// Opens `count` connections and sends bytes on each; stops early if descriptors run out.
    ///
    /// If the listen queue is full, it waits long enough for a slow machine to drain it.
    init(_ count: Int, port: Int, sending bytes: (Int) -> [UInt8] = { _ in [] }) {
        Self.raiseLimit()
        for number in 0..<count {
            var connected: Int32?
            for _ in 0..<4 where connected == nil { connected = Self.connected(port) }
            guard let descriptor = connected else { return }
            descriptors.append(descriptor)
            let sent = bytes(number)
            if !sent.isEmpty { send(descriptor, sent, sent.count, Int32(MSG_NOSIGNAL)) }
        }
    }

    private static func connected(_ port: Int) -> Int32? {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        guard descriptor >= 0 else { return nil }
        var patience = timeval(tv_sec: 30, tv_usec: 0)
        let length = socklen_t(MemoryLayout<timeval>.size)
        setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &patience, length)
        setsockopt(descriptor, SOL_SOCKET, SO_SNDTIMEO, &patience, length)
        var address = Socket.loopback(port)
        let code = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
        guard code != 0 else { return descriptor }
        close(descriptor)
        return nil
    }

    deinit { for descriptor in descriptors { close(descriptor) } }

    /// The number of connections that the server has closed or replied on.
    var answeredCount: Int {
        descriptors.count { descriptor in
            var byte: UInt8 = 0
            let count = recv(descriptor, &byte, 1, Int32(MSG_PEEK) | Int32(MSG_DONTWAIT))
            return count >= 0 || (errno != EAGAIN && errno != EWOULDBLOCK)
        }
    }

    /// Raises this process's descriptor limit to the hard limit.
    private static func raiseLimit() {
        var limit = rlimit()
        getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
        limit.rlim_cur = limit.rlim_max
        setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
    }
}
