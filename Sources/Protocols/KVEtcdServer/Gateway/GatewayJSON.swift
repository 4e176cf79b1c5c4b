import KVEtcd
import KVGRPC
import KVJSON
import NIOCore
import NIOHTTP1
import SwiftProtobuf

// Converts between the gateway's JSON and protobuf.

extension EtcdMethod {
    private static let messageDepthMax = 2 * EtcdLimits.depthMax + 8

    /// Accepts both spellings of a field's name, and ignores unknown fields.
    func request(fromJSON text: [UInt8]) throws -> ByteBuffer {
        var options = JSONDecodingOptions()
        (options.ignoreUnknownFields, options.messageDepthLimit) = (true, Self.messageDepthMax)
        do {
            let message =
                try (try? request.init(jsonUTF8Bytes: text, options: options))
                ?? request.init(jsonUTF8Bytes: Base64Escapes.removed(from: text), options: options)
            return ByteBuffer(bytes: try message.serializedBytes() as [UInt8])
        } catch {
            throw EtcdError.invalidJSON("\(error)")
        }
    }

    /// Returns the body of a unary call, or one line of a stream.
    func json(fromResponse bytes: [UInt8]) throws -> ByteBuffer {
        var (reading, writing) = (BinaryDecodingOptions(), JSONEncodingOptions())
        (reading.messageDepthLimit, writing.preserveProtoFieldNames) = (Self.messageDepthMax, true)
        let text: [UInt8] = try response.init(serializedBytes: bytes, options: reading).jsonUTF8Bytes(options: writing)
        var body = ByteBufferAllocator().buffer(capacity: text.count + 16)
        if !isUnary { body.writeString(#"{"result":"#) }
        body.writeBytes(text)
        if !isUnary { body.writeString("}\n") }
        return body
    }
}

extension EtcdError {
    static func invalidJSON(_ reason: String) -> EtcdError {
        EtcdError(.invalidArgument, "kv: the body is not valid JSON for this method: \(reason.prefix(200))")
    }

    var httpStatus: HTTPResponseStatus {
        switch code {
        case .invalidArgument, .outOfRange: .badRequest
        case .failedPrecondition: .preconditionFailed
        case .unauthenticated: .unauthorized
        case .permissionDenied: .forbidden
        case .notFound: .notFound
        case .resourceExhausted: .tooManyRequests
        case .unimplemented: .notImplemented
        case .unavailable: .serviceUnavailable
        default: .internalServerError
        }
    }

    /// The error with the fields of both etcd 3.5 and 3.6, because clients read either.
    func json(isInStream: Bool) -> ByteBuffer {
        var json = JSONText()
        json.object { json in
            if isInStream {
                json.field("grpc_code", code.rawValue)
                json.field("http_code", httpStatus.code)
                json.field("http_status", httpStatus.reasonPhrase)
            } else {
                json.field("error", message)
            }
            json.field("code", code.rawValue)
            json.field("message", message)
        }
        return ByteBuffer(string: isInStream ? "{\"error\":\(json.text)}\n" : json.text)
    }
}
