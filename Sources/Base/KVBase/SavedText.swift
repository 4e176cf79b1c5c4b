/// Decodes text files in UTF-8 or UTF-16.
///
/// The byte-order mark is optional for UTF-8. It is required for UTF-16, which Windows writes.
package enum SavedText {
    private static let markOfUTF8: [UInt8] = [0xef, 0xbb, 0xbf]

    /// Converts the text to UTF-8 without a byte-order mark.
    ///
    /// Malformed UTF-16 is returned unchanged, so that the caller's validation rejects it.
    package static func utf8(_ bytes: [UInt8]) -> [UInt8] {
        if bytes.starts(with: markOfUTF8) { return Array(bytes.dropFirst(markOfUTF8.count)) }
        let isLittleEndian = bytes.starts(with: [0xff, 0xfe])
        guard isLittleEndian || bytes.starts(with: [0xfe, 0xff]), bytes.count.isMultiple(of: 2) else { return bytes }
        let units = stride(from: 2, to: bytes.count, by: 2).map { place in
            let (first, second) = (UInt16(bytes[place]), UInt16(bytes[place + 1]))
            return isLittleEndian ? second << 8 | first : first << 8 | second
        }
        return String(validating: units, as: UTF16.self).map { Array($0.utf8) } ?? bytes
    }

    /// The first line without its line ending, for password and token files.
    package static func firstLine(_ bytes: [UInt8]) -> [UInt8] {
        Array(utf8(bytes).prefix { $0 != UInt8(ascii: "\n") && $0 != UInt8(ascii: "\r") })
    }
}
