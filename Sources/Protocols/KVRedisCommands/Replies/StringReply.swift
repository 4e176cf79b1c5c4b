import KVRedisFormat
import KVService
import NIOCore

/// Encodes the parts of a long string as one bulk string: the bytes themselves, or their DUMP payload.
struct StringReply: Sendable {
    let download: ValueDownload
    /// Whether any bytes were encoded; until then, an error can still be the reply.
    private(set) var hasBegun = false
    private var frame: StringPayloadFrame?

    init(_ download: ValueDownload, isPayload: Bool) {
        self.download = download
        frame = isPayload ? StringPayloadFrame(length: download.count) : nil
    }

    /// Encodes the part that the download has just delivered.
    mutating func encode(_ part: ArraySlice<UInt8>) -> ByteBuffer {
        var output = ByteBuffer()
        if !hasBegun {
            output.writeString("$\(frame?.byteCount ?? download.count)\r\n")
            output.writeBytes(frame?.head ?? [])
            hasBegun = true
        }
        part.withUnsafeBytes { _ = output.writeBytes($0) }
        frame?.add(part)
        if download.isFinished {
            output.writeBytes(frame?.footer ?? [])
            output.writeStaticString("\r\n")
        }
        return output
    }
}
