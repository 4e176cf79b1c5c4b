import KVBase
import KVJSON

/// A value in a tool's output, shown as JSON or as a table cell; an object's fields keep their order.
package enum JSONValue: Sendable {
    case null
    case flag(Bool)
    case number(UInt64)
    case real(Double)
    /// A score as `kvctl export` writes it: no fraction if it is whole, and as text if it is infinite.
    case score(Double)
    case text(String)
    /// Written as an object with the base64 form and, if the bytes are UTF-8, the text.
    case bytes([UInt8])
    case list([JSONValue])
    case object([(String, JSONValue)])

    package static func optional(_ number: UInt64?) -> JSONValue { number.map { .number($0) } ?? .null }

    package static func count(_ number: Int) -> JSONValue { .number(UInt64(max(0, number))) }

    func write(to json: inout JSONText) {
        switch self {
        case .null: json.raw("null")
        case .flag(let flag): json.raw(String(flag))
        case .number(let number): json.raw(String(number))
        // JSON has no infinity and no NaN.
        case .real(let number): json.raw(number.isFinite ? String(number) : "null")
        case .score(let score): json.score(score)
        case .text(let string): json.string(string)
        case .bytes(let bytes):
            json.object {
                $0.field("base64", Base64.encode(bytes))
                if let string = String(validating: bytes, as: UTF8.self) { $0.field("utf8", string) }
            }
        case .list(let values): json.array(values) { $1.write(to: &$0) }
        case .object(let fields):
            json.object {
                for (name, value) in fields {
                    $0.key(name)
                    value.write(to: &$0)
                }
            }
        }
    }
}
