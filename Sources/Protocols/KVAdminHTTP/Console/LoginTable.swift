import KVBase

/// The console's logins.
///
/// Nodes send each other their whole tables, and merging them gives the same result in any order.
///
/// The table has no secret, because a login is stored under the SHA-256 of its cookie. See docs/formats/console.md.
struct LoginTable: Equatable {
    struct Login: Equatable {
        var user: String
        /// The version of the credentials that the user logged in with.
        var credentialVersion: UInt64
        /// In milliseconds since 1970.
        var expiresAt: UInt64
        /// An ended login is kept until it expires, so that a node that missed the logout cannot bring it back.
        var isEnded = false
    }

    /// If there are more logins than these limits allow, the oldest ones are ended.
    static let perUserMax = 16
    static let countMax = 512

    private(set) var logins: [[UInt8]: Login] = [:]

    init(_ logins: [[UInt8]: Login] = [:]) { self.logins = logins }

    func login(_ digest: [UInt8], now: UInt64) -> Login? {
        logins[digest].flatMap { $0.isEnded || $0.expiresAt <= now ? nil : $0 }
    }

    mutating func end(_ digest: [UInt8]) { logins[digest]?.isEnded = true }

    mutating func merge(_ other: LoginTable, now: UInt64) {
        logins.merge(other.logins) { own, theirs in own.isEnded ? own : theirs }
        var counts: [String: Int] = [:]
        let kept = newestFirst.filter { _, login in
            counts[login.user, default: 0] += 1
            return login.expiresAt > now && counts[login.user, default: 0] <= Self.perUserMax
        }
        logins = Dictionary(uniqueKeysWithValues: kept.prefix(Self.countMax).map { ($0.key, $0.value) })
    }

    private var newestFirst: [(key: [UInt8], value: Login)] {
        logins.ordered { one, other in
            let (mine, theirs) = (one.value.expiresAt, other.value.expiresAt)
            return mine == theirs ? one.key.lexicographicallyPrecedes(other.key) : mine > theirs
        }
    }

    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        for (digest, login) in newestFirst {
            bytes.append(lengthPrefixed: digest)
            bytes.append(lengthPrefixed: Array(login.user.utf8))
            for number in [login.credentialVersion, login.expiresAt, login.isEnded ? 1 : 0] {
                bytes.append(varint: number)
            }
        }
        return bytes
    }

    init(decoding bytes: [UInt8]) throws(DecodingError) {
        logins = try bytes.withUnsafeBufferPointer { buffer throws(DecodingError) in
            var (reader, logins) = (ByteReader(UnsafeRawBufferPointer(buffer)), [[UInt8]: Login]())
            while !reader.isAtEnd {
                let digest = Array(try reader.readLengthPrefixed())
                logins[digest] = try Login(
                    user: String(decoding: reader.readLengthPrefixed(), as: UTF8.self),
                    credentialVersion: reader.readVarint(),
                    expiresAt: reader.readVarint(),
                    isEnded: reader.readVarint() != 0
                )
            }
            return logins
        }
    }
}
