import KVBase
import NIOHPACK
import SwiftProtobuf

// The field numbers are those of google/rpc/status.proto and google/rpc/error_details.proto.

extension GRPCFailure {
    /// The trailers that end a call with this error and its details.
    func trailers(requestID: String) -> HPACKHeaders {
        var status: [UInt8] = []
        status.append(field: 1, number: UInt64(code.rawValue))
        status.append(field: 2, message.utf8)
        status.append(detail: "google.rpc.ErrorInfo", errorInfo)
        var requestInfo: [UInt8] = []
        requestInfo.append(field: 1, requestID.utf8)
        status.append(detail: "google.rpc.RequestInfo", requestInfo)
        if waits { status.append(detail: "google.rpc.RetryInfo", Self.retryInfo) }
        // Encoding cannot fail, because this Protobuf message has no required fields.
        if let bytes: [UInt8] = try? hint?.serializedBytes() {
            status.append(detail: Kv_V1_LeaderHint.protoMessageName, bytes)
        }
        var trailers = HPACKHeaders(status: code, message)
        trailers.add(name: "grpc-status-details-bin", value: Base64.encode(status))
        return trailers
    }

    private var errorInfo: [UInt8] {
        var metadata = metadata
        metadata["retryable"] = isRetryable ? "true" : "false"
        if let leader { metadata["leader"] = leader.description }
        var info: [UInt8] = []
        info.append(field: 1, reason.utf8)
        info.append(field: 2, Self.domain.utf8)
        for (key, value) in metadata {
            var entry: [UInt8] = []
            entry.append(field: 1, key.utf8)
            entry.append(field: 2, value.utf8)
            info.append(field: 3, entry)
        }
        return info
    }

    private static var retryInfo: [UInt8] {
        var (info, delay): ([UInt8], [UInt8]) = ([], [])
        delay.append(field: 1, number: retryMilliseconds / 1_000)
        delay.append(field: 2, number: retryMilliseconds % 1_000 * 1_000_000)
        info.append(field: 1, delay)
        return info
    }
}

extension [UInt8] {
    fileprivate mutating func append(field: UInt8, number: UInt64) {
        guard number != 0 else { return }
        append(field << 3)
        append(varint: number)
    }

    fileprivate mutating func append(field: UInt8, _ bytes: some Collection<UInt8>) {
        append(field << 3 | 2)
        append(varint: UInt64(bytes.count))
        append(contentsOf: bytes)
    }

    /// Appends a message to the details of a status, packed as a `google.protobuf.Any`.
    fileprivate mutating func append(detail typeName: String, _ message: [UInt8]) {
        var packed: [UInt8] = []
        packed.append(field: 1, "type.googleapis.com/\(typeName)".utf8)
        packed.append(field: 2, message)
        append(field: 3, packed)
    }
}
