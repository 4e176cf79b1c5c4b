import NIOCore
import SwiftProtobuf

/// Converts the parts of a long `RangeResponse` to the pieces of one JSON object.
struct RangeJSON {
    private var hasKeys = false
    private var count: Int64 = 0

    /// The first part must have the header.
    mutating func text(of part: [UInt8], isLast: Bool) throws -> ByteBuffer {
        let response = try Etcdserverpb_RangeResponse(serializedBytes: part)
        var (text, options) = (ByteBufferAllocator().buffer(capacity: part.count / 2 * 3), JSONEncodingOptions())
        options.preserveProtoFieldNames = true
        if response.hasHeader {
            text.writeString(#"{"header":\#(try response.header.jsonString(options: options)),"kvs":["#)
        }
        for pair in response.kvs {
            if exchange(&hasKeys, with: true) { text.writeString(",") }
            text.writeBytes(try pair.jsonUTF8Bytes(options: options) as [UInt8])
        }
        count = max(count, response.count)
        if isLast { text.writeString((response.more ? #"],"more":true"# : "]") + #","count":"\#(count)"}"#) }
        return text
    }
}
