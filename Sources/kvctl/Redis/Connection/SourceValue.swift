import KVRedisFormat

/// The value of a key on a running server; valid only during the call that supplies it.
struct SourceValue {
    let key: RedisKey
    private let read: ((RDBItem) throws -> Void) throws -> Void

    init(_ key: RedisKey, read: @escaping ((RDBItem) throws -> Void) throws -> Void) {
        (self.key, self.read) = (key, read)
    }

    init(_ key: RedisKey, unreadable reason: String) { self.init(key) { try $0(.unreadable(key, reason: reason)) } }

    /// Reads the value part by part; this works only once.
    func forEachItem(_ body: (RDBItem) throws -> Void) throws { try read(body) }
}
