/// Recognizes common mistakes in YAML files that libyaml's errors do not explain.
enum YAMLMistake {
    /// Explains why a line failed to parse and how to fix it; nil if the mistake is not a known one.
    static func cause(in line: String) -> String? {
        if line.hasPrefix("```") {
            return "a Markdown fence; expected only settings, so delete the lines that begin with ```"
        }
        if line.prefix(while: \.isWhitespace).contains("\t") { return "a tab in the indentation; expected spaces" }
        guard let blank = line.unicodeScalars.first(where: { $0.value > 0x7f && $0.properties.isWhitespace }) else {
            return nil
        }
        let digits = String(blank.value, radix: 16, uppercase: true)
        return
            "a special whitespace character (U+\(String(repeating: "0", count: 4 - digits.count))\(digits)), perhaps from a word processor; "
            + "expected a space"
    }
}
