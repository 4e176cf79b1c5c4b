import HTTPTypes
import Hummingbird
import KVAccess
import KVBase
import KVJSON
import KVRequests
import KVService
import NIOCore

extension HTTPCall {
    /// `POST /v1/commands`: runs Redis commands with the client's permissions. docs/use/console.md
    func runCommands() async throws -> Response {
        try target.check([])
        guard let commands = server.commands, settings.servesConsole else {
            throw HTTPFailure.notFound("this node runs no commands over HTTP; see the setting http.console")
        }
        var series = try CommandSeries(try JSONValue(try await readBody()))
        series.user = session?.principal
        if let address = channel?.remoteAddress, let host = address.ipAddress {
            series.address = "\(host):\(address.port ?? 0)"
        }
        let results = try await awaitResult { commands.run(series, completion: $0) }
        defer { withExtendedLifetime(results.charges) {} }
        return .json { json in
            json.key("replies")
            json.array(results.replies) { $0.write($1) }
            json.field("watch", objects: results.watched) { json, watched in
                json.key("key")
                json.write(.bytes(watched.name))
                json.field("version", String(watched.version))
            }
        }
    }
}

extension CommandSeries {
    static let commandsMax = 1_000

    /// Parses the commands, the database and the watched keys from a request's body.
    init(_ body: JSONValue) throws(HTTPFailure) {
        let fields = try RequestFields(body, "the body", RequestLimits())
        try fields.check(["commands", "database", "watch"])
        guard case .object(let members) = body, case .array(let commands) = members["commands"],
            (1...Self.commandsMax).contains(commands.count)
        else { throw .badRequest("'commands' must be an array of 1 to \(Self.commandsMax) commands") }
        self.init(
            try commands.map { command throws(HTTPFailure) in
                guard case .array(let words) = command, !words.isEmpty else {
                    throw .badRequest(#"a command must be an array of words, such as ["GET", "greeting"]"#)
                }
                return try words.map(Self.bytes)
            }
        )
        database = try fields.integer("database", in: 0...Int64(Database.count - 1)).flatMap { Database($0) } ?? .first
        guard let watch = members["watch"] else { return }
        guard case .array(let keys) = watch else { throw .badRequest("'watch' must be an array") }
        watched = try keys.map { entry throws(HTTPFailure) in
            guard case .object(let parts) = entry, parts.count == 2, let key = parts["key"],
                case .string(let text) = parts["version"], let version = UInt64(text)
            else { throw .badRequest("an entry of 'watch' must have a 'key', and a 'version' as a string of digits") }
            return Watched(name: try Self.bytes(key), version: version)
        }
        // With `watch`, all commands must be in one transaction. Any command outside it would run even if a watched key
        // had changed.
        let names = self.commands.map { String(decoding: $0[0].prefix(8), as: UTF8.self).uppercased() }
        let isOneTransaction =
            names.first == "MULTI" && names.firstIndex { $0 == "EXEC" || $0 == "DISCARD" } == names.count - 1
        guard watched.isEmpty || isOneTransaction else {
            throw .badRequest("with 'watch', the commands must be one transaction: begin with MULTI and end with EXEC")
        }
    }

    private static func bytes(_ word: JSONValue) throws(HTTPFailure) -> [UInt8] {
        if case .string(let text) = word { return Array(text.utf8) }
        guard case .object(let members) = word, members.count == 1, case .string(let text) = members["base64"],
            let bytes = Base64.decode(text)
        else { throw .badRequest(#"a word must be a string, or {"base64": "…"} with valid base64"#) }
        return bytes
    }
}

extension JSONText {
    /// Writes a reply as JSON; a type that JSON lacks becomes an object such as `{"status": "OK"}`.
    fileprivate mutating func write(_ reply: CommandReply) {
        switch reply {
        case .null: raw("null")
        case .boolean(let value): raw(value ? "true" : "false")
        case .status(let text): object { $0.field("status", text) }
        case .error(let text): object { $0.field("error", text) }
        case .number(let text): object { $0.field("number", text) }
        case .array(let elements): array(elements) { $0.write($1) }
        case .map(let elements):
            object { json in
                json.key("map")
                json.write(.array(elements))
            }
        case .bytes(let bytes):
            if let text = String(validating: bytes, as: UTF8.self) { return string(text) }
            object { $0.field("base64", Base64.encode(bytes)) }
        }
    }
}
