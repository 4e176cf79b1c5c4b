/// Encodes the requests of `kvbench etcd`; Protos/etcd/rpc.proto has the field numbers.
///
/// A key ends with its number. A value ends with the time at which it was sent, which gives the delay of its event.
struct EtcdRequests {
    static let digits = 18
    /// Less than half of HTTP/2's initial window, because a server may send no WINDOW_UPDATE until half is used.
    static let batchBytesMax = 30_000
    /// etcd's default limit.
    private static let batchPutsMax = 128
    private static let putOverheadBytes = 64
    private static let firstKey = Array("/kvbench/objects/".utf8) + repeatElement(UInt8(ascii: "0"), count: digits)

    private let keyCount: Int
    private let valueBytes: Int
    private let values: ValuePool

    init(keyCount: Int, valueBytes: Int) {
        (self.keyCount, self.valueBytes) = (keyCount, valueBytes)
        values = ValuePool(offsetCount: 1 << 20, valueBytesMax: valueBytes, seed: 1)
    }

    /// The number at the end of a key or value.
    static func number(endingIn bytes: ArraySlice<UInt8>) -> Int {
        bytes.suffix(digits).reduce(0) { $0 * 10 + Int($1 & 0xf) }
    }

    var batchPuts: Int { min(Self.batchPutsMax, max(1, Self.batchBytesMax / (valueBytes + Self.putOverheadBytes))) }

    func get(_ key: Int) -> [UInt8] {
        var request: [UInt8] = []
        append(key: key, field: 1, to: &request)
        return request
    }

    func page(from key: Int, limit: Int, revision: UInt64, isKeysOnly: Bool) -> [UInt8] {
        var request = get(max(0, key - 1))
        if key > 0 {
            // Like Kubernetes, continue from the last key plus a zero byte. `request[1]` is the key's length.
            request[1] += 1
            request.append(0)
        }
        append(key: keyCount, field: 2, to: &request)
        request.append(field: 3, UInt64(limit))
        request.append(field: 4, revision)
        request.append(field: 8, isKeysOnly ? 1 : 0)
        return request
    }

    /// A transaction without a condition.
    func put(_ keys: Range<Int>, now: UInt64) -> [UInt8] {
        var request: [UInt8] = []
        for key in keys {
            var put = get(key)
            put.append(field: 2, bytes: values.value(count: valueBytes, random: mixed(now &+ UInt64(key))))
            put.overwriteLast(Self.digits, withDecimal: now)
            request.append(field: 2) { $0.append(field: 2, bytes: put) }
        }
        return request
    }

    /// A transaction that puts the key if it has this mod revision, and otherwise reads it.
    func update(_ key: Int, at revision: UInt64, now: UInt64) -> [UInt8] {
        var request = put(key..<(key + 1), now: now)
        request.append(field: 1) { comparison in
            comparison.append(field: 2, 2)
            append(key: key, field: 3, to: &comparison)
            comparison.append(field: 6, revision)
        }
        request.append(field: 3) { $0.append(field: 1, bytes: get(key)) }
        return request
    }

    /// Asks for all keys, with previous values.
    var watch: [UInt8] {
        var request: [UInt8] = []
        request.append(field: 1) { creation in
            append(key: 0, field: 1, to: &creation)
            append(key: keyCount, field: 2, to: &creation)
            creation.append(field: 6, 1)
        }
        return request
    }

    /// A physical compaction, which is answered when the old versions are gone.
    func compact(_ revision: UInt64) -> [UInt8] {
        var request: [UInt8] = []
        request.append(field: 1, revision)
        request.append(field: 2, 1)
        return request
    }

    private func append(key: Int, field: UInt8, to message: inout [UInt8]) {
        message.append(field: field, bytes: Self.firstKey)
        message.overwriteLast(Self.digits, withDecimal: UInt64(key))
    }
}

// The fields of etcd's answers.
extension ProtobufMessage {
    var headerRevision: UInt64 { get throws { try self[1].number(3) } }

    // KeyValue
    var keyNumber: Int { get throws { EtcdRequests.number(endingIn: try self[1].bytes) } }
    var modRevision: UInt64 { get throws { try number(3) } }
    var sendTime: UInt64 { get throws { UInt64(EtcdRequests.number(endingIn: try self[5].bytes)) } }

    // RangeResponse
    func forEachKeyValue(_ body: (Self) throws -> Void) throws { try forEach(2, body) }
    var hasKeyValue: Bool { get throws { try has(2) } }
    var hasMore: Bool { get throws { try number(3) != 0 } }

    // TxnResponse
    var hasSucceeded: Bool { get throws { try number(2) != 0 } }
    var firstReadKeyValue: Self { get throws { try self[3][1][2] } }

    // WatchResponse
    var isCancelled: Bool { get throws { try number(4) != 0 } }
    func forEachChangedKeyValue(_ body: (Self) throws -> Void) throws { try forEach(11) { try body($0[2]) } }
}
