public import ArgumentParser
import FoundationEssentials
import KVBase
public import KVClient
import KVInspection
import KVText
import KVTransfer

/// The encoding of keys in arguments and output.
enum KeyFormat: String, ExpressibleByArgument, CaseIterable {
    case utf8
    case hex
    case base64

    /// Decodes a key from the command line.
    func parse(_ text: String) throws -> [UInt8] {
        switch self {
        case .utf8: return Array(text.utf8)
        case .base64:
            guard let data = Data(base64Encoded: text) else { throw ValidationError("'\(text)' is not base64") }
            return Array(data)
        case .hex:
            guard let bytes = ByteText.fromHexadecimal(Array(text.utf8)) else {
                throw ValidationError("'\(text)' is not hexadecimal; expected two digits per byte")
            }
            return bytes
        }
    }

    /// Formats a key for display; `utf8` escapes unprintable bytes.
    func show(_ key: [UInt8]) -> String {
        switch self {
        case .utf8: shownText(key)
        case .hex: ByteText.hexadecimal(key)
        case .base64: Data(key).base64EncodedString()
        }
    }

    /// Formats a stored key for messages, shortening a long name and adding the database unless it is 0.
    func show(stored key: [UInt8]) -> String {
        let (name, database) = (Database.name(of: key), Database(of: key))
        let text = show(Array(name.prefix(100))) + (name.count > 100 ? "…" : "")
        return database == .first ? text : "\(text) in database \(database.number)"
    }
}

/// Returns UTF-8 text unchanged if it has no control character or backslash; otherwise applies `escapedText`.
func shownText(_ bytes: [UInt8]) -> String {
    if let text = String(validating: bytes, as: UTF8.self),
        !text.unicodeScalars.contains(where: { $0.properties.generalCategory == .control || $0 == "\\" })
    {
        return text
    }
    return escapedText(bytes)
}

/// Bytes in JSON: always as base64, and also as text if they are valid UTF-8.
struct JSONBytes: Encodable {
    let base64: String
    let utf8: String?

    init(_ bytes: [UInt8]) {
        base64 = Data(bytes).base64EncodedString()
        utf8 = String(validating: bytes, as: UTF8.self)
    }
}

extension KVClient.Consistency: ExpressibleByArgument {}
extension RecordFormat: ExpressibleByArgument {}
extension TextEncoding: ExpressibleByArgument {}
