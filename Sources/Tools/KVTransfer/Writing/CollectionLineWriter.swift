package import KVClient
import KVJSON

/// Writes the pages of one collection as JSON lines that `RecordReader` reads back.
package struct CollectionLineWriter {
    private let key: [UInt8]
    private var partCount = 0

    package init(key: [UInt8]) { self.key = key }

    /// Splits a page into parts, and appends one line per part.
    package mutating func append(_ page: ValuePage, to out: inout [UInt8]) {
        for part in LoadCommands.parts(of: page.elements) {
            appendLine(page.type, part, expiresAt: page.expiresAt, to: &out)
        }
    }

    /// Cancels the lines written so far, if any, by appending an empty part 1, which makes an import delete the key.
    package mutating func retract(_ type: KeyType, to out: inout [UInt8]) {
        guard partCount > 0 else { return }
        partCount = 0
        appendLine(type, [], expiresAt: 0, to: &out)
    }

    private mutating func appendLine(
        _ type: KeyType,
        _ elements: ArraySlice<ValueElement>,
        expiresAt: UInt64,
        to out: inout [UInt8]
    ) {
        partCount += 1
        JSONText.append(to: &out, escapesDelete: false) { json in
            json.object {
                $0.field("key", textOrBase64: key)
                $0.field("type", type.rawValue)
                $0.field("part", partCount)
                $0.key("elements")
                $0.array(elements) { json, element in json.object { Self.write(element, of: type, to: &$0) } }
                if expiresAt != 0 { $0.field("expiresAt", expiresAt) }
            }
        }
        out.append(lineFeed)
    }

    private static func write(_ element: ValueElement, of type: KeyType, to json: inout JSONText) {
        json.field("member", textOrBase64: element.member)
        if type.traits.hasValues {
            json.field("value", textOrBase64: element.value)
            if element.expiresAt != 0 { json.field("expiresAt", element.expiresAt) }
        }
        if type.traits.hasScores {
            json.key("score")
            json.score(element.score)
        }
    }
}
