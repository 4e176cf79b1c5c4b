import ArgumentParser
import KVBase
import KVClient

/// A Redis server and its login, from `redis://[user:password@]HOST[:PORT][/DATABASE]`.
struct RedisAddress: Equatable {
    let endpoint: Endpoint
    let user: [UInt8]?
    var password: [UInt8]?
    /// The only database to import; nil for all.
    let database: Database?

    /// Parses the address; errors never quote it, because it may contain a password.
    init(_ text: String) throws(ValidationError) {
        let malformed = ValidationError("--from takes redis://[USER:PASSWORD@]HOST[:PORT][/DATABASE] or kv://HOST:PORT")
        guard !text.hasPrefix("rediss://") else {
            throw ValidationError("--from does not support TLS; connect through a tunnel, or import an RDB file")
        }
        guard text.hasPrefix("redis://") else { throw malformed }
        var rest = text.dropFirst("redis://".count)
        var login: [Substring] = []
        if let at = rest.lastIndex(of: "@") {
            login = rest[..<at].split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
            rest = rest[at...].dropFirst()
        }
        let host = String(rest.prefix { $0 != "/" })
        let number = rest.dropFirst(host.count + 1)
        database = UInt64(number).flatMap { Database($0) }
        guard number.isEmpty || database != nil else {
            throw ValidationError("--from: after the port, name one of the databases 0 to 15, or none to import all")
        }
        guard let endpoint = Endpoint(host) ?? Endpoint(host + ":6379") else { throw malformed }
        self.endpoint = endpoint
        // As in redis-cli, a login without a colon is a password.
        let name = login.count == 2 ? login[0] : ""
        let secret = login.last ?? ""
        user = name.isEmpty ? nil : try Self.percentDecoded(name)
        password = secret.isEmpty ? nil : try Self.percentDecoded(secret)
    }

    private static func percentDecoded(_ text: Substring) throws(ValidationError) -> [UInt8] {
        let pieces = text.split(separator: "%", omittingEmptySubsequences: false)
        var bytes = Array(pieces[0].utf8)
        for piece in pieces.dropFirst() {
            let digits = piece.prefix(2)
            guard digits.count == 2, digits.allSatisfy(\.isHexDigit), let byte = UInt8(digits, radix: 16) else {
                throw ValidationError("--from: write a percent sign in the user or the password as %25")
            }
            bytes += [byte] + piece.dropFirst(2).utf8
        }
        return bytes
    }
}
