import Foundation
import Testing

/// An incompressible value that a test can send and read in two halves, with a fault in between.
struct LongValue {
    let bytes: [UInt8]

    /// Half of the default length is more than the buffers of a connection hold.
    init(count: Int = 20 << 20) throws {
        let source = try FileHandle(forReadingFrom: URL(filePath: "/dev/urandom"))
        bytes = Array(try source.read(upToCount: count) ?? Data())
        try #require(bytes.count == count)
    }

    private var half: Int { bytes.count / 2 }

    /// Sends a SET up to the middle of the value.
    func beginSet(_ key: String, on client: RESPConnection) throws {
        let start = "*3\r\n$3\r\nSET\r\n$\(key.utf8.count)\r\n\(key)\r\n$\(bytes.count)\r\n"
        try client.socket.send(Array(start.utf8) + bytes[..<half])
    }

    func finishSet(on client: RESPConnection) throws -> RESPConnection.Answer {
        try client.socket.send(Array(bytes[half...]) + [13, 10])
        return try client.answer()
    }

    func set(_ key: String, on client: RESPConnection) throws {
        try beginSet(key, on: client)
        try #require(try finishSet(on: client) == .ok)
    }

    /// Sends a GET, and stops reading after the first bytes of this value.
    func beginGet(_ key: String, on client: RESPConnection) throws {
        try client.send([Array("GET".utf8), Array(key.utf8)])
        try #require(String(decoding: try client.socket.readLine(), as: UTF8.self) == "$\(bytes.count)")
    }

    /// Reads the rest of the reply, and returns how many bytes of this value arrived before the connection closed.
    func finishGet(on client: RESPConnection) throws -> Int {
        // Unless the node closes the connection first, QUIT ends the stream after the reply.
        try? client.send([Array("QUIT".utf8)])
        let received = try client.socket.readToEnd().prefix(bytes.count)
        let isPrefix = Data(received) == Data(bytes.prefix(received.count))
        #expect(isPrefix, "the \(received.count) bytes of the reply are not the start of the value")
        return received.count
    }

    /// Checks that a key has this value, without printing it.
    func expect(at key: String, on client: RESPConnection, sourceLocation: SourceLocation = #_sourceLocation) throws {
        let answer = try client.ask("GET", key)
        let isSame = if case .bulk(let stored) = answer { Data(stored) == Data(bytes) } else { false }
        #expect(isSame, "\(key) has another value: \(answer)", sourceLocation: sourceLocation)
    }
}

extension TestCluster {
    func connect(_ id: Int) throws -> RESPConnection { try RESPConnection(port: node(id).resp, within: 60) }

    /// Waits until the tables of every node have a size within `mebibytes` after a full compaction.
    func waitForStored(
        mebibytes: ClosedRange<Int>,
        within seconds: Double = 60,
        sourceLocation: SourceLocation = #_sourceLocation
    ) throws {
        var sizes: [Int] = []
        let isReached = try Poll.until(seconds) {
            guard try kvctl("compact", "--timeout", "50s").code == 0 else { return false }
            sizes = nodes.map { Self.tableBytes(in: $0.data) >> 20 }
            return sizes.allSatisfy(mebibytes.contains)
        }
        try #require(isReached, "the nodes store \(sizes) MiB", sourceLocation: sourceLocation)
    }

    private static func tableBytes(in folder: String) -> Int {
        // A file or folder that a compaction has just removed counts as empty.
        let tables = FileManager.default.enumerator(atPath: folder)?.compactMap { $0 as? String } ?? []
        return tables.filter { $0.hasSuffix(".sst") || $0.hasSuffix(".blob") }.reduce(0) { sum, path in
            sum + ((try? FileManager.default.attributesOfItem(atPath: "\(folder)/\(path)"))?[.size] as? Int ?? 0)
        }
    }
}
