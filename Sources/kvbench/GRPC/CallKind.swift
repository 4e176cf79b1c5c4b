/// The gRPC call to benchmark; kv's and etcd's request messages have the same layout.
enum CallKind: String, CaseIterable, Sendable {
    case put
    case get
    /// Sends puts over one long-lived stream per connection.
    case pipeline
    /// The health service: a call that does next to nothing.
    case health
    case etcdPut = "etcd-put"
    /// A linearizable read, which is etcd's default.
    case etcdGet = "etcd-get"

    var path: String {
        switch self {
        case .put: "/kv.v1.KV/Put"
        case .get: "/kv.v1.KV/Get"
        case .pipeline: "/kv.v1.KV/Pipeline"
        case .health: "/grpc.health.v1.Health/Check"
        case .etcdPut: "/etcdserverpb.KV/Put"
        case .etcdGet: "/etcdserverpb.KV/Range"
        }
    }

    /// The maximum size of a request message in bytes, excluding its key and value.
    static let overheadBytesMax = 64

    /// Appends a request's message: the key is field 1, the value field 2.
    func append(to bytes: inout [UInt8], key: UInt64, keyBytes: Int, value: [UInt8]) {
        switch self {
        case .health: break
        case .get, .etcdGet: bytes.append(field: 1, decimal: key, width: keyBytes)
        case .put, .etcdPut, .pipeline:
            bytes.append(field: 1, decimal: key, width: keyBytes)
            bytes.append(field: 2, bytes: value)
        }
    }

    /// Appends one put to a `Pipeline` message; the call's id is field 1, and the put is field 4.
    static func append(call id: UInt64, put: [UInt8], to bytes: inout [UInt8]) {
        bytes.append(field: 1) { call in
            call.append(field: 1, id)
            call.append(field: 4, bytes: put)
        }
    }
}
