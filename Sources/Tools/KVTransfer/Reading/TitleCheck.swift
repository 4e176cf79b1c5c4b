/// Detects a title above a table that has no header.
///
/// Spreadsheets pad a title to the width of the table, so it parses as a record with just one non-empty cell. To tell a
/// title from a key, the check compares that cell with the cell below it.
struct TitleCheck {
    /// The maximum number of rows that a title may occupy, including subtitles and empty rows.
    private static let titleRowsMax = 8

    let rows: [InputSample.Row]
    let layout: InputLayout
    /// Whether the check must decide without more input.
    let isEnough: Bool

    func run() -> InputLayout.Finding {
        let table = rows.dropFirst(layout.hasSeparatorLine ? 1 : 0).drop { filledCount($0) == 0 }
        guard let first = table.first else { return isEnough ? .layout(layout) : .undecided }
        let top = cells(first)
        guard filledCount(first) == 1, let index = top.firstIndex(where: { !$0.isEmpty }),
            top.count > 2 || Self.isProse(top[index])
        else { return .layout(layout) }

        let following = table.dropFirst().prefix(Self.titleRowsMax)
        guard let end = following.firstIndex(where: { filledCount($0) > 1 }) else {
            return isEnough || following.count == Self.titleRowsMax ? .layout(layout) : .undecided
        }
        let below = cells(following[end])
        let isSetApart = following[..<end].contains { filledCount($0) == 0 }
        let other = index < below.count ? below[index] : ""
        let isTitle =
            below.count > 2
            ? Self.isTitle(top[index], above: other)
            : !Self.isProse(other) && !mayBeExport(first, following[end])
        return isSetApart || isTitle ? Self.refusal(first, columns: below.count, hasHeader: false) : .layout(layout)
    }

    /// Refuses a row that has one value although the table has more columns.
    static func refusal(_ row: InputSample.Row, columns: Int, hasHeader: Bool) -> InputLayout.Finding {
        let remedy =
            row.text.first == UInt8(ascii: "#")
            ? "to skip comment lines, pass --comment '#'" : "if it is a title, remove the lines above the table"
        return .refused(
            line: row.line,
            why: "this row has one value, but the table has \(columns) columns; \(remedy)"
                + (hasHeader ? "" : ". If the row is a record, pass --no-title")
        )
    }

    private func cells(_ row: InputSample.Row) -> [String] {
        row.cells(layout.separator, hasQuotes: layout.quote != nil).map { trimmedText($0[...]) }
    }

    private func filledCount(_ row: InputSample.Row) -> Int { cells(row).count { !$0.isEmpty } }

    /// Whether the first row could be an exported key with an empty value, rather than a title.
    ///
    /// Exports are plain TSV, sorted by key, with LF line endings.
    private func mayBeExport(_ first: InputSample.Row, _ next: InputSample.Row) -> Bool {
        guard layout.quote == nil, first.text.last == tab, !first.endsWithReturn else { return false }
        return next.text.starts(with: base64Mark) || first.text.lexicographicallyPrecedes(next.text)
    }

    private static func isTitle(_ text: String, above other: String) -> Bool {
        // Texts that differ only in their digits, like "Item 9" and "Item 10", are keys rather than a title.
        guard text.filter({ !$0.isNumber }) != other.filter({ !$0.isNumber }) else { return false }
        if isProse(text) { return true }
        guard text.contains(where: \.isNumber) else { return other.contains(where: \.isNumber) }
        return other.allSatisfy(\.isNumber)
    }

    /// Whether a text is several words or a capitalized word, unlike most keys.
    private static func isProse(_ text: String) -> Bool {
        guard let first = text.first else { return false }
        return text.contains(" ") || (!first.isLowercase && text.allSatisfy(\.isLetter))
    }
}
