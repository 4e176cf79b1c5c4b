import KVBase
import KVConfiguration

/// Changes `cluster.join` in the text of a configuration, and keeps everything else that the operator has written.
enum JoinSetting {
    /// `path` is used in error messages.
    static func setting(_ addresses: [String], in bytes: [UInt8], at path: String) throws(SetupError) -> [UInt8] {
        func load(_ bytes: [UInt8]) -> NodeConfiguration? {
            try? ConfigurationLoader.load(.init(file: (path, bytes), isLatecomer: true)).configuration
        }
        let value = addresses.joined(separator: " ")
        guard var expected = load(bytes) else {
            throw SetupError("\(path) is invalid; 'kvnode --config \(path) --check-config' says why")
        }
        guard expected.cluster.joinAddresses != addresses else { return bytes }
        expected.cluster.join = value
        let line = "join: \(EscapedText.quoted(value))"
        let edited = Array(inserting(line, into: String(decoding: bytes, as: UTF8.self)).utf8)
        // The edit understands only block style, so the loader has the last word.
        guard load(edited) == expected else {
            throw SetupError("cannot edit \(path); set '\(line)' in its section 'cluster', and repeat this command")
        }
        return edited
    }

    private static func inserting(_ line: String, into text: String) -> String {
        var lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).map(String.init)
        guard let section = lines.firstIndex(where: { $0.hasPrefix("cluster:") }) else { return text }
        let indent = lines[section...].first { $0.hasPrefix(" ") }?.prefix { $0 == " " } ?? "  "
        lines.insert(indent + line, at: section + 1)
        if let old = lines[(section + 2)...].firstIndex(where: { $0.hasPrefix(indent + "join:") }) {
            lines.remove(at: old)
        }
        return lines.joined(separator: "\n")
    }
}
