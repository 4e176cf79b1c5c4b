/// The first records of an input, taken apart as far as finding out its layout needs.
struct InputSample {
    /// What may stand between columns; the bar only where nothing else does.
    static let separators = [UInt8(ascii: ","), UInt8(ascii: ";"), UInt8(ascii: "\t"), UInt8(ascii: "|")]
    private static let rowsMax = 100

    /// A record, without its line end.
    struct Row {
        var text: ArraySlice<UInt8>
        let line: UInt64
        /// How often each of `separators` stands outside quotes.
        var counts = [0, 0, 0, 0]
        /// How many of these are followed by a space, or end the record.
        var spaced = [0, 0, 0, 0]
        /// Whether it goes on behind the head.
        var isCut = false
        /// Whether its line ending is CRLF.
        var endsWithReturn = false

        func count(of separator: UInt8) -> Int { value(counts, separator) }

        /// Whether a space follows every one of its separators.
        func isSpaced(_ separator: UInt8) -> Bool {
            let count = count(of: separator)
            return count > 0 && value(spaced, separator) == count && text.contains(UInt8(ascii: " "))
        }

        private func value(_ values: [Int], _ separator: UInt8) -> Int {
            InputSample.separators.firstIndex(of: separator).map { values[$0] } ?? 0
        }

        /// The separator that a record names which says nothing else: `sep=;`, perhaps in quotes.
        var namedSeparator: UInt8? {
            var rest = text
            if rest.first == quotationMark, rest.last == quotationMark, rest.count > 1 {
                rest = rest.dropFirst().dropLast()
            }
            guard rest.count == 5, let last = rest.last, last > 0x08, last < 0x7f else { return nil }
            return String(decoding: rest.dropLast(), as: UTF8.self).lowercased() == "sep=" ? last : nil
        }

        /// Whether it begins a JSON array of objects, or an object that ends on a later line.
        var isObjectStream: Bool {
            var rest = text.drop(while: isSpace)
            if rest.first == UInt8(ascii: "[") {
                rest = rest.dropFirst().drop(while: isSpace)
                return rest.isEmpty || rest.first == UInt8(ascii: "{") || rest.first == UInt8(ascii: "]")
            }
            guard rest.first == UInt8(ascii: "{"), !isCut else { return false }
            var scan = JSONDepth()
            for byte in rest { scan.take(byte) }
            // A line that was cut off elsewhere is only a broken one.
            return scan.depth > 0 && !scan.isInString && [UInt8(ascii: "{"), UInt8(ascii: ",")].contains(rest.last)
        }

        /// Whether all of at least three columns but the first are empty.
        func hasOnlyFirstColumn(_ separator: UInt8) -> Bool {
            guard count(of: separator) > 1, text.first != separator, let end = text.firstIndex(of: separator) else {
                return false
            }
            return text[end...].allSatisfy { $0 == separator }
        }

        /// Whether it has separators and nothing else.
        func isBare(_ separator: UInt8) -> Bool { text.allSatisfy { $0 == separator } }

        /// Its columns as names: without quotes and the spaces around them.
        func names(_ separator: UInt8) -> [String] { cells(separator, hasQuotes: true).map { foldedName($0[...]) } }

        /// Its columns; with `hasQuotes`, quotes enclose text and are removed.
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

        /// Whether every one of at least two columns stands in quotes.
        func isQuotedThroughout(_ separator: UInt8) -> Bool {
            guard count(of: separator) > 0, text.first == quotationMark, text.last == quotationMark else {
                return false
            }
            let inner = text.indices.filter { text[$0] == separator }
            // A separator within quotes is text, so only as many as were counted have to stand between quotes.
            return inner.count { offset in
                text[offset - 1] == quotationMark && text[offset + 1] == quotationMark
            } >= count(of: separator)
        }
    }

    /// The whole records of the head, without blank lines and comments.
    var rows: [Row] = []

    /// Reads records as far as the head has them whole.
    ///
    /// With `hasQuotes`, separators and line ends in quotes are text; in JSON lines and plain TSV quotes mean nothing.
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
                    // The second of a doubled quote opens it again.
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
            // What goes on behind the head says little, and is used only where there is nothing else.
            row.isCut = offset == head.count && !isWhole
            guard !row.isCut || (isEnough && rows.isEmpty) else { return }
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

/// A column's name for comparing: people write `ID`, `id ` and `Id` for one.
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
