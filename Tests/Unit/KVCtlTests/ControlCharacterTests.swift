import KVBase
import Testing

@testable import kvctl

@Suite struct ControlCharacterTests {
    @Test func `no text can control the terminal`() {
        #expect(harmlessText("a\u{1b}[2J\r\n\u{9b}\u{7f}") == "a\\x1b[2J\\x0d\n\\xc2\\x9b\\x7f")
        #expect(harmlessText("Müller\t\\x00\n") == "Müller\t\\x00\n")
    }

    @Test func `YAML has no character that its parsers refuse or fold`() {
        let node = DataNode.object(["\u{fffe}": .list([.text("ü\u{ffff} \u{2028}\u{85}\"\\"), .number(1e-05)])])
        let lines = [#""\ufffe":"#, #"  - "ü\uffff \u2028\u0085\"\\""#, "  - 1.0e-05", ""]
        #expect(YAMLText.text(node) == lines.joined(separator: "\n"))
    }

    @Test func `a log line has no control character`() {
        #expect(EscapedText.line("\"ü\"\u{9b}2J\u{1b}\r\n\u{202e}") == #""ü"\u009b2J\u001b\r\n\u202e"#)
    }
}
