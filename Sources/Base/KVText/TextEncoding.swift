/// The encoding of a text file; its raw value is the name that `--encoding` and iconv take.
package enum TextEncoding: String, Sendable, CaseIterable {
    case utf8 = "utf-8"
    /// Windows calls it "Unicode text".
    case utf16LittleEndian = "utf-16le"
    case utf16BigEndian = "utf-16be"
    /// Western European Windows calls it "ANSI".
    case windows1252 = "windows-1252"
    /// Binary data, which stays unchanged.
    case bytes

    /// The byte-order mark that names this encoding at the start of a file.
    package var mark: [UInt8]? {
        switch self {
        case .utf8: [0xef, 0xbb, 0xbf]
        case .utf16LittleEndian: [0xff, 0xfe]
        case .utf16BigEndian: [0xfe, 0xff]
        case .windows1252, .bytes: nil
        }
    }
}
