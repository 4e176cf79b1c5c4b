import KVEtcd
import KVService

/// Decides which commands a restricted user may run in a keyspace.
struct KeyRights {
    /// The raw value is the Redis command that ACL rules must allow.
    enum Use: String {
        case read = "get"
        case put = "set"
        case delete = "del"
    }

    let principal: Principal
    /// The keyspace's prefix, which is put before a key when the key is checked against grants.
    let scope: [UInt8]

    /// Whether one grant or one ACL selector covers the whole range.
    func allows(_ use: Use, _ keys: EtcdKeyRange) -> Bool {
        let name = scope + Self.coveringPrefix(of: keys)
        let permissions: Permissions = use == .read ? .read : .write
        guard let permit = principal.permit else {
            return name.withUnsafeBytes { principal.mayDo(permissions, with: $0) }
        }
        if keys.isSingle { return permit.part(allowing: [use.rawValue])?.allows(permissions, name: name) == true }
        // No Redis command writes to a range, so no ACL rule allows that.
        return use == .read
            && permit.part(allowing: ["scan", "get"])?.selectors.contains { $0.readsAll(under: name) } == true
    }

    /// Whether the user may run the command, apart from the keys attached to leases; see `leasesToCheck` for those.
    func allows(_ command: EtcdCommand) -> Bool {
        switch command {
        case .step(let step): !step.contains { !allowsWithoutBranches($0) }
        case .compact: allows(.delete, .everything)
        case .leases: allows(.read, .everything)
        case .grant, .renew, .revoke: mayWriteSomething
        case .timeToLive: true
        default: false
        }
    }

    /// The leases whose keys the user must be allowed to write, because the command affects their lifetime.
    func leasesToCheck(for command: EtcdCommand) -> [Int64] {
        var leases: Set<Int64> = []
        switch command {
        case .renew(let lease), .revoke(let lease): leases = [lease]
        case .step(let step):
            _ = step.contains {
                if case .put(let put) = $0, put.lease != 0 { leases.insert(put.lease) }
                return false
            }
        default: break
        }
        return leases.isEmpty || allows(.put, .everything) ? [] : leases.sorted()
    }

    /// Whether the user may use all keys in a `LeaseTimeToLiveResponse`.
    func allows(_ use: Use, leaseKeysIn reply: EtcdReply) throws -> Bool {
        try reply.message.withUnsafeBytes { bytes in
            var fields = ProtobufReader(bytes)
            while let field = try fields.next() {
                if field == 5, !allows(use, EtcdKeyRange(try fields.bytes())) { return false }
            }
            return true
        }
    }

    private func allowsWithoutBranches(_ step: EtcdStep) -> Bool {
        switch step {
        case .range(let range): allows(.read, range.keys)
        case .put(let put):
            allows(.put, EtcdKeyRange(put.key)) && (!put.returnsPrevious || allows(.read, EtcdKeyRange(put.key)))
        case .delete(let keys, let returnsPrevious): allows(.delete, keys) && (!returnsPrevious || allows(.read, keys))
        case .transaction(let transaction): transaction.comparisons.allSatisfy { allows(.read, $0.keys) }
        }
    }

    private var mayWriteSomething: Bool {
        if let permit = principal.permit { return permit.mayWriteSomething }
        return principal.grants.contains { $0.permissions.contains(.write) && zip($0.prefix, scope).allSatisfy(==) }
    }

    /// The longest prefix that all keys in a range share.
    ///
    /// For example, a later page of a listing, such as `/a/x` to `/a0`, still has the prefix `/a/`.
    static func coveringPrefix(of keys: EtcdKeyRange) -> ArraySlice<UInt8> {
        let (key, end) = (keys.key, keys.end)
        guard !keys.isSingle else { return key[...] }
        guard keys.limit != nil else { return key.prefix { $0 == 0xff } }
        let shared = zip(key, end).prefix { $0 == $1 }.count
        guard shared < key.count, end.count == shared + 1, Int(end[shared]) == Int(key[shared]) + 1 else {
            return key[..<shared]
        }
        return key[...shared] + key[(shared + 1)...].prefix { $0 == 0xff }
    }
}
