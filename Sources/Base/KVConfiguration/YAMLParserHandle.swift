import CLibYAML

/// Wraps a libyaml parser and its input.
///
/// The parser holds pointers to itself (`read_handler_data`) and into the input, so both are allocated at fixed
/// addresses.
final class YAMLParserHandle {
    private let parser: UnsafeMutablePointer<yaml_parser_t>
    private let text: UnsafeMutableBufferPointer<UInt8>

    /// Creates a parser for a copy of the UTF-8 `bytes`; nil if memory runs out.
    init?(_ bytes: [UInt8]) {
        // SAFETY: the parser and the text are allocated here, freed in `deinit`, and never escape.
        parser = .allocate(capacity: 1)
        parser.initialize(to: yaml_parser_t())
        text = .allocate(capacity: max(1, bytes.count))
        _ = text.initialize(from: bytes)
        guard yaml_parser_initialize(parser) == 1 else { return nil }
        yaml_parser_set_encoding(parser, YAML_UTF8_ENCODING)
        yaml_parser_set_input_string(parser, text.baseAddress, bytes.count)
    }

    deinit {
        // This is safe even if initialization failed, because libyaml has then zeroed the parser.
        yaml_parser_delete(parser)
        parser.deallocate()
        text.deallocate()
    }

    /// Reads the next event, which the caller must delete; returns false and no event on a syntax error.
    func parse(_ event: inout yaml_event_t) -> Bool { yaml_parser_parse(parser, &event) == 1 }

    /// The error message of a failed `parse`, with its line and column counted from 1.
    var syntaxError: (text: String, line: Int, column: Int) {
        // libyaml's texts are constants: "did not find expected key", "while parsing a block mapping".
        let what = parser.pointee.problem.map { String(cString: $0) } ?? "the text cannot be read"
        let context = parser.pointee.context.map { ", \(String(cString: $0))" } ?? ""
        let mark = parser.pointee.problem_mark
        return (what + context, Int(mark.line) + 1, Int(mark.column) + 1)
    }

    /// A line of the text, counted from 1; empty if there is none.
    func text(ofLine line: Int) -> String {
        let lines = String(decoding: text, as: UTF8.self).split(
            omittingEmptySubsequences: false,
            whereSeparator: \.isNewline
        )
        return line >= 1 && line <= lines.count ? String(lines[line - 1]) : ""
    }
}
