import KVRequests

extension RequestBatch {
    init(writing key: String, _ value: [UInt8], tag: UInt64, expiry: Expiry = .none) {
        self.init()
        Array(key.utf8).withUnsafeBytes { key in value.withUnsafeBytes { put(key, $0, tag: tag, expiry: expiry) } }
    }

    init(reading key: String, tag: UInt64) {
        self.init()
        Array(key.utf8).withUnsafeBytes { get($0, tag: tag) }
    }
}
