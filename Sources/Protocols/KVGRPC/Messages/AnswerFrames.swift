import GRPCCore
import NIOCore
import NIOHPACK
import NIOHTTP2

// The HTTP/2 headers and frames of gRPC responses.

extension HPACKHeaders {
    /// The headers that start every response.
    static let answered: HPACKHeaders = [":status": "200", "content-type": "application/grpc"]
    /// The trailers of a successful call.
    static let good: HPACKHeaders = ["grpc-status": "0"]
}

extension HTTP2Frame.FramePayload {
    /// Creates a frame that holds one uncompressed gRPC message.
    init(message: [UInt8], _ allocator: ByteBufferAllocator) {
        var bytes = allocator.buffer(capacity: message.count + 5)
        bytes.writeInteger(UInt8(0))
        bytes.writeInteger(UInt32(message.count))
        bytes.writeBytes(message)
        self = .data(.init(data: .byteBuffer(bytes)))
    }
}

extension RPCError {
    /// Adds the trailers that end a call with this error.
    func write(to headers: inout HPACKHeaders) {
        headers.add(name: "grpc-status", value: String(code.rawValue))
        // gRPC requires percent-encoding for everything except printable ASCII.
        let text = message.utf8.reduce(into: "") { text, byte in
            if (0x20...0x7e).contains(byte), byte != UInt8(ascii: "%") {
                text.unicodeScalars.append(Unicode.Scalar(byte))
            } else {
                text += "%" + (byte < 16 ? "0" : "") + String(byte, radix: 16, uppercase: true)
            }
        }
        headers.add(name: "grpc-message", value: text)
        for (name, value) in metadata { headers.add(name: name.lowercased(), value: value.encoded()) }
    }
}
