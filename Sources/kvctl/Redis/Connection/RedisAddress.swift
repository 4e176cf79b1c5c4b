import ArgumentParser
import KVBase
import KVClient

/// A user and a password; without a password, kvctl does not log in.
struct RedisLogin: Equatable {
    var user: [UInt8]?
    var password: [UInt8]?
    /// The other meanings of a password file, to try if the server rejects this login.
    var alternatives: [RedisLogin] = []
}

extension RedisLogin {
    init(trying logins: [PasswordFile.Login]) {
        let all = logins.map { RedisLogin(user: $0.user.map { Array($0.utf8) }, password: Array($0.secret.utf8)) }
        self = all.first ?? RedisLogin()
        alternatives = Array(all.dropFirst())
    }
}

/// A Redis server and its login, from `redis[s]://[user:password@]HOST[:PORT][/DATABASE]`.
struct RedisAddress: Equatable {
    private static let schemes = ["redis://", "rediss://"]

    let endpoint: Endpoint
    let usesTLS: Bool
    var login = RedisLogin()
    /// The only database to import; nil for all.
    let database: Database?

    /// Parses the address; errors never quote it, because it may contain a password.
    init(_ text: String) throws(ValidationError) {
        let malformed = ValidationError(
            "--from takes redis://[USER:PASSWORD@]HOST[:PORT][/DATABASE], the same with rediss://, or kv://HOST:PORT"
        )
        guard let scheme = Self.schemes.first(where: { text.hasPrefix($0) }) else { throw malformed }
        usesTLS = scheme == "rediss://"
        var rest = text.dropFirst(scheme.count)
        var login: [Substring] = []
        if let at = rest.lastIndex(of: "@") {
            login = rest[..<at].split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
            rest = rest[at...].dropFirst()
        }
        // Some clients take a password as a query, which must not become part of the host's name in messages.
        guard !rest.contains("?") else { throw malformed }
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
        self.login.user = name.isEmpty ? nil : try Self.percentDecoded(name)
        self.login.password = secret.isEmpty ? nil : try Self.percentDecoded(secret)
    }

    /// Whether a text has any scheme, or a login as in `user:password@host`.
    static func resembles(_ text: String) -> Bool { text.contains("://") || text.drop { $0 != ":" }.contains("@") }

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
