package import NIOHPACK

// The HTTP/2 headers and trailers of gRPC responses.

extension HPACKHeaders {
    /// The headers that start every response.
    static let answered: HPACKHeaders = [":status": "200", "content-type": "application/grpc"]
    /// The trailers of a successful call.
    package static let good: HPACKHeaders = ["grpc-status": "0"]

    /// The trailers that end a call with this status.
    package init(status code: GRPCStatus.Code, _ message: String) {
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
    }

    init(_ status: GRPCStatus) { self.init(status: status.code, status.message) }

    /// The complete response that refuses a call with invalid headers; nil if the headers are valid.
    package static func refusal(of headers: HPACKHeaders) -> HPACKHeaders? {
        // Use an HTTP error here. A gRPC error has the HTTP status 200, which other clients would take for success.
        guard headers.first(name: "content-type")?.hasPrefix("application/grpc") == true else {
            return [":status": "415"]
        }
        guard headers.first(name: ":method") == "POST" else {
            return HPACKHeaders(status: .invalidArgument, "a call needs the method POST")
        }
        guard headers["grpc-timeout"].allSatisfy({ GRPCTimeout($0) != nil }) else {
            let text = "grpc-timeout must be 1 to 8 digits followed by H, M, S, m, u or n"
            return HPACKHeaders(status: .invalidArgument, text)
        }
        guard let encoding = headers["grpc-encoding"].first(where: { $0 != "identity" }) else { return nil }
        let text = "\(encoding.prefix(32)) compression is not supported; turn compression off in the client"
        var refusal = HPACKHeaders(status: .unimplemented, text)
        refusal.add(name: "grpc-accept-encoding", value: "identity")
        return refusal
    }
}
