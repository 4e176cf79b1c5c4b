import GRPCCore
import NIOHPACK

// The HTTP/2 headers and trailers of gRPC responses.

extension HPACKHeaders {
    /// The headers that start every response.
    static let answered: HPACKHeaders = [":status": "200", "content-type": "application/grpc"]
    /// The trailers of a successful call.
    static let good: HPACKHeaders = ["grpc-status": "0"]

    /// The trailers that end a call with this status.
    init(status code: Status.Code, _ message: String, _ metadata: Metadata = [:]) {
        self = ["grpc-status": String(code.rawValue)]
        // gRPC requires percent-encoding for everything except printable ASCII.
        let text = message.utf8.reduce(into: "") { text, byte in
            if (0x20...0x7e).contains(byte), byte != UInt8(ascii: "%") {
                text.unicodeScalars.append(Unicode.Scalar(byte))
            } else {
                text += "%" + (byte < 16 ? "0" : "") + String(byte, radix: 16, uppercase: true)
            }
        }
        if !text.isEmpty { add(name: "grpc-message", value: text) }
        add(metadata)
    }

    /// The trailers that end a call with this error.
    init(_ error: RPCError) { self.init(status: Status.Code(error.code), error.message, error.metadata) }

    mutating func add(_ metadata: Metadata) {
        for (name, value) in metadata { add(name: name.lowercased(), value: value.encoded()) }
    }
}
