import NIOCore
import SwiftProtobuf

extension Message {
    /// Decodes a request message.
    @inline(__always)
    init(input bytes: ByteBuffer) throws(GRPCStatus) {
        do { try self.init(serializedBytes: [UInt8](buffer: bytes)) } catch {
            throw GRPCStatus(code: .invalidArgument, message: "Can't deserialize to message of type \(Self.self).")
        }
    }
}
