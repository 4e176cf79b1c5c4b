import KVBase
import KVRequests

/// Encodes the questions of the services for etcd keyspaces, which are varints. docs/formats/etcd.md
enum KeyspaceQuestion {
    static func encode(_ numbers: [Int64]) -> [UInt8] {
        numbers.reduce(into: []) { $0.append(varint: UInt64(bitPattern: $1)) }
    }

    static func decode(_ bytes: [UInt8], count: Int) -> Result<[Int64], ServiceError> {
        bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            return Result { try (0..<count).map { _ in Int64(bitPattern: try reader.readVarint()) } }
                .mapError { ServiceError(.badRequest, "a call about an etcd keyspace cannot be read: \($0)") }
        }
    }
}
