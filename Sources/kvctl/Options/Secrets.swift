/// Redacts secrets from logs: kv tokens, passwords in URLs, and values that follow names such as `password`.
enum Secrets {
    static func blotted(_ text: String) -> String {
        text.split(separator: "\n", omittingEmptySubsequences: false).map { blottedLine(String($0)) }.joined(
            separator: "\n"
        )
    }

    private static func blottedLine(_ line: String) -> String {
        // Matches `name=value`, `name: value`, `"name": "value"` and `name value`. A `Basic` or `Bearer` prefix counts
        // as part of the value.
        let named =
            /((?:password|passwd|secret|token|authorization)\w*["']?(?:\s*[:=]\s*|\s+))("(?:[^"\\]|\\.)*"|'[^']*'|(?:(?:basic|bearer)\s+)?[^\s,;&}\]]+)/
            .ignoresCase()
        let bare = /\b(basic|bearer)\s+[A-Za-z0-9+\/=._~-]{8,}/.ignoresCase()
        return line.replacing(/:\/\/[^\/@\s]+@/, with: "://(removed)@")
            .replacing(named) { "\($0.1)(removed)" }
            .replacing(bare) { "\($0.1) (removed)" }
            .replacing(/kv1\.[A-Za-z0-9+\/=._~-]+/, with: "(removed)")
    }
}
