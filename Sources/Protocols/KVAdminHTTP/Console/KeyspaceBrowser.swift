import Hummingbird
import KVAccess
import KVBase
import KVEtcd
import KVHTTP
import KVJSON
import KVRequests
import KVService

/// Reads an etcd keyspace for the console, within the client's permissions.
struct KeyspaceBrowser {
    /// Nil if the cluster has never used a keyspace.
    private let keyspace: (any EtcdKeyspace)?
    /// Nil if the client may read everything.
    private let principal: Principal?
    /// The keyspace's prefix, which is put before a key when the key is checked against grants.
    private let scope: [UInt8]

    /// Creates a browser for a keyspace; a user with ACL rules must also be allowed to run the Redis command `command`.
    fileprivate init(
        _ access: KeyspaceAccess,
        as command: String,
        _ keyspaces: EtcdKeyspaces,
        _ call: HTTPCall
    ) throws(ServiceError) {
        (keyspace, scope) = (keyspaces.etcd?.etcdKeyspace(access.keyspace), access.scope)
        switch call.session?.standing {
        case .free: principal = nil
        case .limited(let user): principal = try access.rights(of: user).running([command])
        case .locked, nil: throw ServiceError(.unauthenticated, "authentication required: log in again")
        }
    }

    /// The ranges in which keys may be readable, ascending and disjoint.
    fileprivate var readableRanges: [KeyRange] {
        (principal?.readablePrefixes ?? [[]]).filter { $0.starts(with: scope) || scope.starts(with: $0) }
            .map { KeyRange(prefix: Array($0.dropFirst(scope.count))) }
    }

    private func mayRead(_ key: [UInt8]) -> Bool {
        (scope + key).withUnsafeBytes { principal?.mayDo(.read, with: $0) ?? true }
    }

    /// Lists keys without their values.
    ///
    /// Only the last page can be empty, so that the position at which a client resumes never reveals an unreadable key.
    func scan(_ request: ScanRequest) async throws(ServiceError) -> ScanPage {
        let wanted = KeyRange(prefix: request.prefix).intersection(KeyRange(start: request.start, end: nil))
        var ranges = readableRanges.compactMap { wanted?.intersection($0) }
        while let keys = ranges.first {
            var range = EtcdRange(EtcdKeyRange(keys.start.isEmpty ? [0] : keys.start, end: keys.end ?? [0]))
            (range.limit, range.isKeysOnly) = (Int64(request.limit), true)
            let found = try await read(range).map(\.key)
            if found.count == request.limit, let last = found.last {
                ranges[0].start = last + [0]
            } else {
                ranges.removeFirst()
            }
            let rows = found.filter(mayRead).map { ScanPage.Row(key: $0, value: [], version: 0, expiresAt: 0) }
            if !rows.isEmpty { return ScanPage(rows: rows, hasMore: !ranges.isEmpty) }
        }
        return ScanPage(rows: [], hasMore: false)
    }

    fileprivate func get(_ key: [UInt8]) async throws(ServiceError) -> KeyValue? {
        guard mayRead(key) else {
            let text = "reading this key needs a grant on '\(String(decoding: scope, as: UTF8.self))' and the key"
            throw ServiceError(.permissionDenied, text)
        }
        return key.isEmpty ? nil : try await read(EtcdRange(EtcdKeyRange(key))).first
    }

    private func read(_ range: EtcdRange) async throws(ServiceError) -> [KeyValue] {
        guard let keyspace else { return [] }
        // Set `knownCount`, because counting the keys would read the whole range. That field is honored only inside a
        // transaction, so wrap the range in one.
        var range = range
        range.knownCount = 0
        let command = EtcdCommand.step(.transaction(EtcdTransaction(if: [], then: [.range(range)])))
        let reply = try await EtcdFailure.unwrap { keyspace.run(command, completion: $0) }
        do {
            // The fields `responses`, `response_range` and `kvs` lead from a `TxnResponse` to its keys.
            return try reply.message.withUnsafeBytes { try KeyValue.all(at: [3, 1, 2], in: $0) }
        } catch { throw ServiceError(.internalError, "cannot read the keyspace's answer: \(error)") }
    }
}

/// etcd's message `KeyValue`.
private struct KeyValue {
    private(set) var key: [UInt8] = []
    private var value: [UInt8] = []
    private var createRevision: UInt64 = 0
    private var modRevision: UInt64 = 0
    private var version: UInt64 = 0
    private var lease: UInt64 = 0

    /// Decodes the nested messages at `path`, a list of protobuf field numbers.
    static func all(at path: ArraySlice<UInt64>, in message: UnsafeRawBufferPointer) throws -> [KeyValue] {
        guard let field = path.first else { return [try KeyValue(message)] }
        var (fields, found) = (ProtobufReader(message), [KeyValue]())
        while try fields.find(field) { found += try all(at: path.dropFirst(), in: fields.message()) }
        return found
    }

    private init(_ message: UnsafeRawBufferPointer) throws {
        var fields = ProtobufReader(message)
        while let field = try fields.next() {
            switch field {
            case 1: key = try fields.bytes()
            case 2: createRevision = UInt64(bitPattern: try fields.number())
            case 3: modRevision = UInt64(bitPattern: try fields.number())
            case 4: version = UInt64(bitPattern: try fields.number())
            case 5: value = try fields.bytes()
            case 6: lease = UInt64(bitPattern: try fields.number())
            default: break
            }
        }
    }

    func write(to json: inout JSONText) {
        json.field("createRevision", createRevision)
        json.field("modRevision", modRevision)
        json.field("version", version)
        json.field("value", Base64.encode(value))
        if lease != 0 { json.field("lease", hexadecimal(lease)) }
    }
}

extension Console {
    /// - Throws: 403 if the keyspace's listeners require a client certificate, which HTTP clients cannot present.
    func browser(
        ofKeyspace number: Int,
        as command: String,
        _ call: HTTPCall
    ) async throws(ServiceError) -> KeyspaceBrowser {
        let access = call.settings.keyspaceAccess.tightened(by: await call.service.status().etcdListeners, of: number)
        guard !access.needsCertificate else {
            let text =
                "etcd keyspace \(number) needs a client certificate from etcd.client_ca, which only the etcd listener"
                + " accepts; read the keys with 'etcdctl --cert FILE --key FILE'"
            throw ServiceError(.permissionDenied, text)
        }
        return try KeyspaceBrowser(access, as: command, keyspaces, call)
    }

    func browseKeyspaces(_ call: HTTPCall) async throws -> Response {
        try call.target.check([])
        let listeners = await call.service.status().etcdListeners
        let numbers = try await keyspaces.used().map(\.keyspace).filter {
            let access = call.settings.keyspaceAccess.tightened(by: listeners, of: $0)
            return (try? KeyspaceBrowser(access, as: "scan", keyspaces, call))?.readableRanges.isEmpty == false
        }
        return .json { $0.field("keyspaces", report: numbers) }
    }

    func browseValue(_ call: HTTPCall) async throws -> Response {
        try call.target.check(["keyspace", "key"])
        guard let number = try call.target.keyspace(), let key = call.target.bytes("key") else {
            throw HTTPFailure.badRequest("the parameters 'keyspace' and 'key' are required")
        }
        guard let found = try await browser(ofKeyspace: number, as: "get", call).get(key) else {
            throw HTTPFailure.notFound("etcd keyspace \(number) has no such key")
        }
        return .json(.ok, found.write)
    }
}
