import Glibc

/// The maximum size of a certificate or key file.
private let fileBytesMax = 1 << 20

/// Reads a file of certificates or keys.
/// - Throws: `TLSError` if the file is unreadable or too long.
func readFile(_ path: String) throws(TLSError) -> [UInt8] {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { throw TLSError("\(path) cannot be read: \(String(cString: strerror(errno)))") }
    defer { close(descriptor) }
    var bytes: [UInt8] = []
    var part = [UInt8](repeating: 0, count: 16 * 1024)
    while true {
        let count = Glibc.read(descriptor, &part, part.count)
        guard count >= 0 else { throw TLSError("\(path) cannot be read: \(String(cString: strerror(errno)))") }
        // Some editors write a byte-order mark, which makes OpenSSL miss the first line.
        if count == 0 { return bytes.starts(with: [0xef, 0xbb, 0xbf]) ? Array(bytes.dropFirst(3)) : bytes }
        bytes += part.prefix(count)
        guard bytes.count <= fileBytesMax else { throw TLSError("\(path) is over \(fileBytesMax) bytes") }
    }
}
