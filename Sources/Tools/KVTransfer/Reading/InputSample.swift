import KVJSON

/// The first records of an input, parsed just enough to detect the layout.
struct InputSample {
    /// The candidate separators; `|` is chosen only if no other occurs.
    static let separators = [UInt8(ascii: ","), UInt8(ascii: ";"), UInt8(ascii: "\t"), UInt8(ascii: "|")]
    private static let rowsMax = 100

    /// A record, without its line end.
    struct Row {
        var text: ArraySlice<UInt8>
        let line: UInt64
        /// How often each of `separators` occurs outside quotes.
        var counts = [0, 0, 0, 0]
        /// How often each separator is followed by a space or ends the record.
        var spaced = [0, 0, 0, 0]
        /// Whether the record continues beyond the sample.
        var isTruncated = false
        /// Whether the row ends with CRLF.
        var endsWithReturn = false

        func count(of separator: UInt8) -> Int { value(counts, separator) }

        /// Whether every separator in the row is followed by a space.
        func isSpaced(_ separator: UInt8) -> Bool {
            let count = count(of: separator)
            return count > 0 && value(spaced, separator) == count && text.contains(UInt8(ascii: " "))
        }

        private func value(_ values: [Int], _ separator: UInt8) -> Int {
            InputSample.separators.firstIndex(of: separator).map { values[$0] } ?? 0
        }

        /// The separator that a `sep=;` line declares; the line may be quoted.
        var namedSeparator: UInt8? {
            var rest = text
            if rest.first == quotationMark, rest.last == quotationMark, rest.count > 1 {
                rest = rest.dropFirst().dropLast()
            }
            guard rest.count == 5, let last = rest.last, last > 0x08, last < 0x7f else { return nil }
            return String(decoding: rest.dropLast(), as: UTF8.self).lowercased() == "sep=" ? last : nil
        }

        /// Whether the row starts a JSON array of objects, or a multi-line object.
        var isObjectStream: Bool {
            var rest = text.drop(while: isSpace)
            if rest.first == UInt8(ascii: "[") {
                rest = rest.dropFirst().drop(while: isSpace)
                return rest.isEmpty || rest.first == UInt8(ascii: "{") || rest.first == UInt8(ascii: "]")
            }
            guard rest.first == UInt8(ascii: "{"), !isTruncated else { return false }
            var scan = JSONNesting()
            for byte in rest { scan.take(byte) }
            // The first line of a multi-line object ends in `{` or `,`. Any other unfinished line is malformed.
            return scan.depth > 0 && !scan.isInString && [UInt8(ascii: "{"), UInt8(ascii: ",")].contains(rest.last)
        }

        /// Whether the row has at least three columns, and only the first has a value.
        func hasOnlyFirstColumn(_ separator: UInt8) -> Bool {
            guard count(of: separator) > 1, text.first != separator, let end = text.firstIndex(of: separator) else {
                return false
            }
            return text[end...].allSatisfy { $0 == separator }
        }

        /// Whether the row consists only of separators.
        func isBare(_ separator: UInt8) -> Bool { text.allSatisfy { $0 == separator } }

        /// The row's cells as column names: unquoted, trimmed and lowercased.
        func names(_ separator: UInt8) -> [String] { cells(separator, hasQuotes: true).map { foldedName($0[...]) } }

        /// Splits the row into cells; with `hasQuotes`, quoted cells are unquoted.
        func cells(_ separator: UInt8, hasQuotes: Bool) -> [[UInt8]] {
            var cells: [[UInt8]] = [[]]
            var isQuoted = false
            var isColumnQuoted = false
            for byte in text {
                if byte == quotationMark, hasQuotes, isColumnQuoted || cells[cells.count - 1].allSatisfy(isSpace) {
                    isColumnQuoted = true
                    isQuoted.toggle()
                } else if byte == separator, !isQuoted {
                    cells.append([])
                    isColumnQuoted = false
                } else {
                    cells[cells.count - 1].append(byte)
                }
            }
            return cells
        }

        /// Whether the row has at least two columns, all of them quoted.
        func isQuotedThroughout(_ separator: UInt8) -> Bool {
            guard count(of: separator) > 0, text.first == quotationMark, text.last == quotationMark else {
                return false
            }
            let inner = text.indices.filter { text[$0] == separator }
            // Each separator between columns must have a quote on both sides. `count(of:)` ignores separators inside
            // quotes.
            return inner.count { offset in
                text[offset - 1] == quotationMark && text[offset + 1] == quotationMark
            } >= count(of: separator)
        }
    }

    /// The sample's complete records, without blank lines and comments.
    var rows: [Row] = []

    /// Parses the complete records at the start of the input (`head`).
    ///
    /// If `hasQuotes` is true, separators and line endings inside quotes are treated as data. JSON lines and plain TSV
    /// have no quoting.
    init(_ head: [UInt8], lineEnd: UInt8, comment: UInt8?, hasQuotes: Bool, isWhole: Bool, isEnough: Bool) {
        var offset = 0
        var line: UInt64 = 1
        while offset < head.count, rows.count < Self.rowsMax {
            let start = offset
            let startLine = line
            var row = Row(text: [], line: startLine)
            let isComment = head[start] == comment
            var isQuoted = false
            var isColumnStart = true
            while offset < head.count {
                let byte = head[offset]
                if byte == lineEnd || byte == lineFeed { line += 1 }
                if isQuoted {
                    if byte == quotationMark { isQuoted = false }
                } else if byte == lineEnd {
                    break
                } else if byte == quotationMark, hasQuotes, !isComment,
                    isColumnStart || head[offset - 1] == quotationMark
                {
                    // The second quote of a doubled pair reopens the quoted section.
                    isQuoted = true
                } else if let index = Self.separators.firstIndex(of: byte) {
                    row.counts[index] += 1
                    let next = offset + 1 < head.count ? head[offset + 1] : lineEnd
                    if next == UInt8(ascii: " ") || next == lineEnd || next == carriageReturn {
                        row.spaced[index] += 1
                    }
                    isColumnStart = true
                    offset += 1
                    continue
                }
                if byte != UInt8(ascii: " ") { isColumnStart = false }
                offset += 1
            }
            // A truncated row is unreliable, so use it only if there is no other row.
            row.isTruncated = offset == head.count && !isWhole
            guard !row.isTruncated || (isEnough && rows.isEmpty) else { return }
            var text = head[start..<offset]
            row.endsWithReturn = text.last == carriageReturn
            if row.endsWithReturn { text.removeLast() }
            offset += 1
            guard !isComment, !text.allSatisfy({ $0 == UInt8(ascii: " ") }) else { continue }
            row.text = text
            rows.append(row)
        }
    }
}

/// Normalizes a column name, so that `ID`, `id ` and `Id` compare equal.
func foldedName(_ name: ArraySlice<UInt8>) -> String { trimmedText(name).lowercased() }

/// A column without the whitespace and invisible marks around it.
func trimmedText(_ column: ArraySlice<UInt8>) -> String {
    let text = Substring(String(decoding: column, as: UTF8.self))
    let isEdge: (Character) -> Bool = { $0.isWhitespace || $0 == "\u{feff}" || $0 == "\u{200b}" }
    var inner = text.drop(while: isEdge)
    while let last = inner.last, isEdge(last) { inner.removeLast() }
    return String(inner)
}

func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || byte == 0x09 || byte == 0x0d || byte == 0x0a }
