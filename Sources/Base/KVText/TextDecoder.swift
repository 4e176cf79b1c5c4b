import Glibc

/// Converts a file to UTF-8 piece by piece, even if pieces end within a character.
///
/// The file's byte-order mark names the encoding. Without a mark, the caller's choice applies, or else UTF-8.
package struct TextDecoder: Sendable {
    /// The longest character of any encoding, in bytes.
    private static let characterBytesMax = 4

    package private(set) var encoding: TextEncoding
    /// Why decoding has stopped; all text before that place has been returned.
    package private(set) var failure: TextError?
    /// Zero bytes are valid UTF-8, so UTF-16 without a mark would otherwise be misread silently.
    private let refusesZeros: Bool
    private var isMarkDue: Bool
    /// The incomplete mark or character at the end of the previous piece.
    private var held: [UInt8] = []

    package init(_ chosen: TextEncoding? = nil) {
        (encoding, refusesZeros, isMarkDue) = (chosen ?? .utf8, chosen == nil, chosen != .bytes)
    }

    /// Returns the valid text of the next piece; check `failure` afterwards.
    package mutating func decode(_ piece: [UInt8], isLast: Bool = false) -> [UInt8] {
        guard failure == nil else { return [] }
        held = held.isEmpty ? piece : held + piece
        guard !isMarkDue || takeMark(isLast: isLast) else { return [] }
        var text = convertHeld()
        if failure == nil, held.count >= (isLast ? 1 : Self.characterBytesMax) { failure = .invalid(encoding) }
        // SAFETY: `strnlen` reads at most `text.count` bytes.
        let length = refusesZeros ? text.withUnsafeBytes { $0.baseAddress.map { strnlen($0, text.count) } } : nil
        if let length, length < text.count {
            text.removeSubrange(length...)
            failure = .zeroByte
        }
        return text
    }

    /// Removes a mark from `held`, and adopts its encoding; returns false if the mark may be incomplete.
    private mutating func takeMark(isLast: Bool) -> Bool {
        for candidate in TextEncoding.allCases {
            guard let mark = candidate.mark else { continue }
            if held.starts(with: mark) {
                encoding = candidate
                held.removeFirst(mark.count)
                break
            }
            if !isLast, mark.starts(with: held) { return false }
        }
        isMarkDue = false
        return true
    }

    /// Converts `held` up to its first invalid or incomplete character, which stays there.
    private mutating func convertHeld() -> [UInt8] {
        guard encoding == .utf8 || encoding == .bytes else { return convertWithIconv() }
        var text = held
        held = []
        do throws(UTF8.ValidationError) {
            if encoding == .utf8 { _ = try UTF8Span(validating: text.span) }
        } catch {
            held = Array(text[error.byteOffsets.lowerBound...])
            text.removeLast(held.count)
        }
        return text
    }

    private mutating func convertWithIconv() -> [UInt8] {
        guard let converter = iconv_open("utf-8", encoding.rawValue), Int(bitPattern: converter) != -1 else {
            failure = .noConverter(encoding)
            return []
        }
        defer { iconv_close(converter) }
        // One byte becomes at most three, as for the euro sign.
        var text = [UInt8](repeating: 0, count: 3 * held.count)
        var (unread, unused) = (held.count, text.count)
        // SAFETY: iconv stays within the two counts, and keeps neither pointer.
        held.withUnsafeMutableBytes { input in
            text.withUnsafeMutableBytes { output in
                var source = input.baseAddress?.assumingMemoryBound(to: CChar.self)
                var target = output.baseAddress?.assumingMemoryBound(to: CChar.self)
                _ = iconv(converter, &source, &unread, &target, &unused)
            }
        }
        held.removeFirst(held.count - unread)
        text.removeLast(unused)
        return text
    }
}

extension TextDecoder {
    /// Decodes a whole file in UTF-8, or in UTF-16 with a byte-order mark.
    package static func text(of file: [UInt8]) throws(TextError) -> String {
        var decoder = TextDecoder()
        let text = decoder.decode(file, isLast: true)
        if let failure = decoder.failure { throw failure }
        return String(decoding: text, as: UTF8.self)
    }

    /// The first line without its line ending, for password and token files; later lines may hold anything.
    package static func firstLine(of file: [UInt8]) throws(TextError) -> String {
        var decoder = TextDecoder()
        let text = decoder.decode(file, isLast: true)
        let line = text.prefix { $0 != UInt8(ascii: "\n") && $0 != UInt8(ascii: "\r") }
        if let failure = decoder.failure, line.count == text.count { throw failure }
        return String(decoding: line, as: UTF8.self)
    }
}
