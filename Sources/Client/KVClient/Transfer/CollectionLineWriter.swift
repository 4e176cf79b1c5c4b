/// Writes the pages of one collection as JSON lines that `RecordReader` reads back.
package struct CollectionLineWriter {
    private let key: [UInt8]
    private var partCount = 0

    package init(key: [UInt8]) { self.key = key }

    /// Appends a line for each part of the page; none if the page is empty.
    package mutating func append(_ page: ValuePage, to out: inout [UInt8]) {
        for part in LoadCommands.parts(of: page.elements) {
            appendLine(page.type, part, expiresAt: page.expiresAt, to: &out)
        }
    }

    /// Appends a line that undoes the lines so far, if there are any.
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
        out += "{".utf8
        RecordWriter.appendMember("key", key, to: &out)
        out += #","type":"\#(type.rawValue)","part":\#(partCount),"elements":["#.utf8
        for (index, element) in elements.enumerated() {
            out += (index == 0 ? "{" : ",{").utf8
            Self.append(element, of: type, to: &out)
            out += "}".utf8
        }
        out += (expiresAt == 0 ? "]}\n" : "],\"expiresAt\":\(expiresAt)}\n").utf8
    }

    private static func append(_ element: ValueElement, of type: KeyType, to out: inout [UInt8]) {
        RecordWriter.appendMember("member", element.member, to: &out)
        if type.hasValues {
            out += ",".utf8
            RecordWriter.appendMember("value", element.value, to: &out)
            if element.expiresAt != 0 { out += ",\"expiresAt\":\(element.expiresAt)".utf8 }
        }
        if type == .sortedSet {
            // JSON has no number for infinity.
            let quote = element.score.isFinite ? "" : "\""
            out += ",\"score\":\(quote)\(element.scoreText)\(quote)".utf8
        }
    }
}
