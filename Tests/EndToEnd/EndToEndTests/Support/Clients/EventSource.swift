import Foundation
import KVHistoryClient
import Testing

/// Reads server-sent events from a node, and remembers the last id as a browser does.
final class EventSource {
    private let socket: Socket
    private(set) var lastID: String?

    /// Subscribes to the change stream over HTTP/1.0, so that the response body is not chunked.
    init(_ query: String, port: Int, lastID: String? = nil) throws {
        socket = try Socket(port: port, within: 60)
        let header = lastID.map { "Last-Event-ID: \($0)\r\n" } ?? ""
        try socket.send(Array("GET /v1/changes?\(query) HTTP/1.0\r\n\(header)\r\n".utf8))
        try #require(try HTTPExchange.read(socket, hasBody: false).status == 200)
    }

    func next() throws -> (name: String, data: [String: Any]) {
        var name = ""
        while true {
            let field = try line().split(separator: ": ", maxSplits: 1)
            switch field.first {
            case "id": lastID = String(field[1])
            case "event": name = String(field[1])
            case "data":
                let data = try JSONSerialization.jsonObject(with: Data(field[1].utf8))
                return (name, data as? [String: Any] ?? [:])
            default: continue
            }
        }
    }

    private func line() throws -> String {
        var bytes: [UInt8] = []
        while let byte = try socket.read(1).first, byte != UInt8(ascii: "\n") { bytes.append(byte) }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Reads events until `count` keys have changed and the current page has ended.
    ///
    /// Returns the changed keys, sorted.
    func keys(_ count: Int) throws -> [String] {
        var keys: [String] = []
        let deadline = Date(timeIntervalSinceNow: 60)
        while true {
            let (name, data) = try next()
            if name == "change" {
                keys.append(data["keyUtf8"] as? String ?? "")
                continue
            }
            try #require(name == "progress", "\(data)")
            if Set(keys).count >= count || Date() > deadline { return Set(keys).sorted() }
        }
    }
}
