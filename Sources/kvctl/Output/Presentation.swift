import ArgumentParser
import FoundationEssentials
import KVBase

/// The values of `--output`.
enum OutputChoice: String, ExpressibleByArgument, CaseIterable {
    case table
    case json
    case yaml

    /// The output format of the running command.
    @TaskLocal static var current = OutputChoice.json
}

/// Whether the running command prints text for people, instead of JSON or YAML.
var printsTable: Bool { OutputChoice.current == .table }

/// Prints a command's result: `payload` as JSON or YAML, or else whatever `table` writes.
///
/// A `failure` goes into the envelope, and then ends the command with its exit code. `table` must mention it itself.
func present(_ payload: some Encodable, failure: CtlFailure? = nil, table: () throws -> Void) throws {
    if printsTable { try table() } else { try writeJSON(payload, ok: failure == nil, failure: failure) }
    if let failure { throw failure.exit }
}

/// Like `present(_:failure:table:)`, for a table that is one text on standard output.
func present(_ payload: some Encodable, failure: CtlFailure? = nil, text: @autoclosure () -> String) throws {
    try present(payload, failure: failure) { write(text()) }
}

/// The payload of a command result that has no data.
struct Nothing: Encodable {}

/// Writes the envelope as JSON or YAML, depending on `--output`.
func writeJSON(_ payload: some Encodable, ok: Bool = true, failure: CtlFailure? = nil) throws {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    let data = try encoder.encode(Envelope(ok: ok, data: payload, failure: failure))
    guard OutputChoice.current == .yaml else {
        return write(Array(EscapedText.line(String(decoding: data, as: UTF8.self)).utf8) + [UInt8(ascii: "\n")])
    }
    write(Array(YAMLText.text(try JSONDecoder().decode(DataNode.self, from: data)).utf8))
}

/// The JSON object that wraps every command's result.
private struct Envelope<Payload: Encodable>: Encodable {
    private enum CodingKeys: CodingKey {
        case ok
        case data
        case error
    }

    let ok: Bool
    let data: Payload
    let failure: CtlFailure?

    /// Encodes all three fields, with `null` for missing values.
    func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(ok, forKey: .ok)
        try container.encode(data, forKey: .data)
        try container.encode(failure.map { ["code": $0.code, "message": $0.message] }, forKey: .error)
    }
}
