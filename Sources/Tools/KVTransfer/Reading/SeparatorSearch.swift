/// Detects a table's column separator from its first records.
struct SeparatorSearch {
    /// The first records, parsed without quoting, as in plain TSV.
    let lines: [InputSample.Row]
    /// The first records, parsed with quoting, as in CSV.
    let rows: [InputSample.Row]
    let specification: RecordSpecification
    /// Whether the search must decide without more input.
    let isEnough: Bool

    func run() -> InputLayout.Finding {
        let isTSV = specification.format == .tsv
        let usual = isTSV ? tab : UInt8(ascii: ",")
        guard let first = rows.first, let firstLine = lines.first else {
            // There is no complete row: the input has only blank lines, or an unclosed quote.
            guard isEnough else { return .undecided }
            let separator = specification.separator ?? usual
            return .layout(InputLayout(separator: separator, quote: isTSV ? nil : quotationMark))
        }
        if let named = first.namedSeparator {
            let separator = specification.separator ?? named
            guard rows.count > 1 || isEnough else { return .undecided }
            var layout = layout(separator, Array(rows.dropFirst()), isLiteral: isTSV && separator == tab)
            layout.hasSeparatorLine = true
            return .layout(layout)
        }
        if let given = specification.separator {
            return .layout(layout(given, rows, isLiteral: isTSV && given == tab))
        }
        if specification.hasHeader,
            let byte = [tab, UInt8(ascii: ","), UInt8(ascii: ";")].first(where: { first.hasOnlyFirstColumn($0) })
        {
            // Detect a title that a spreadsheet padded to the table's width, followed by an empty row.
            guard rows.count > 1 || isEnough else { return .undecided }
            if rows.count > 1, rows[1].isBare(byte) { return title(first, columns: first.count(of: byte) + 1) }
        }
        if isTSV, firstLine.count(of: tab) > 0 {
            return .layout(layout(tab, rows, isLiteral: !first.isQuotedThroughout(tab)))
        }
        // A header alone does not show whether the rows have spaces after separators.
        guard rows.count > 1 || !specification.hasHeader || isEnough else { return .undecided }
        return isTSV ? withoutTabs(first) : fromCandidates(first)
    }

    private func layout(_ separator: UInt8, _ rows: [InputSample.Row], isLiteral: Bool) -> InputLayout {
        guard !isLiteral else { return InputLayout(separator: separator) }
        let isSpaced = rows.first?.isSpaced(separator) == true
        let isSpacedBelow =
            specification.hasHeader && rows.count > 1 && rows[1].isSpaced(separator) && rows[1].count(of: separator) > 1
        return InputLayout(separator: separator, quote: quotationMark, skipsSpaces: isSpaced || isSpacedBelow)
    }

    /// Handles TSV whose first record has no tab: either a single column, or another format mislabelled as TSV.
    private func withoutTabs(_ first: InputSample.Row) -> InputLayout.Finding {
        let plain = InputLayout.Finding.layout(InputLayout(separator: tab))
        guard lines.count > 1 || isEnough else { return .undecided }
        if lines.count > 1, lines[1].count(of: tab) > 0 {
            return specification.refusesTitle ? title(first, columns: lines[1].count(of: tab) + 1) : plain
        }
        let others = [UInt8(ascii: ","), UInt8(ascii: ";")].filter { byte in
            first.count(of: byte) > 0
                && (rows.count > 1 ? rows.allSatisfy { $0.count(of: byte) == first.count(of: byte) } : needsColumns)
        }
        guard others.count == 1, let separator = others.first else { return plain }
        return .layout(layout(separator, rows, isLiteral: false))
    }

    private func fromCandidates(_ first: InputSample.Row) -> InputLayout.Finding {
        let comma = UInt8(ascii: ",")
        let present = [comma, UInt8(ascii: ";"), tab].filter { first.count(of: $0) > 0 }
        if present.count == 1 { return .layout(layout(present[0], rows, isLiteral: false)) }
        if present.isEmpty {
            let bar = UInt8(ascii: "|")
            if first.count(of: bar) > 0, needsColumns || isNamed(by: first, bar) {
                return .layout(layout(bar, rows, isLiteral: false))
            }
            guard rows.count > 1 || isEnough else { return .undecided }
            let below = rows.count > 1 ? [comma, UInt8(ascii: ";"), tab].map { rows[1].count(of: $0) }.max() ?? 0 : 0
            if below > 0, !specification.refusesTitle { return fromCandidates(rows[1]) }
            return below > 0
                ? title(first, columns: below + 1) : .layout(layout(comma, rows, isLiteral: false))
        }
        // Several possible separators occur. Prefer a separator that yields the requested column names. Otherwise, take
        // the separator that occurs equally often in every record.
        if specification.hasHeader {
            let fitting = present.filter { isNamed(by: first, $0) }
            if fitting.count == 1 { return .layout(layout(fitting[0], rows, isLiteral: false)) }
        }
        guard isEnough else { return .undecided }
        let steady = present.filter { byte in rows.allSatisfy { $0.count(of: byte) == first.count(of: byte) } }
        if rows.count > 1, steady.count == 1 { return .layout(layout(steady[0], rows, isLiteral: false)) }
        let names = present.map { $0 == tab ? "a tab" : "'\(Character(Unicode.Scalar($0)))'" }
        return .refused(
            line: first.line,
            why: "the columns may be separated by \(names.joined(separator: " or ")); choose one with --separator"
        )
    }

    /// Whether splitting the header at this separator yields all requested column names.
    private func isNamed(by header: InputSample.Row, _ separator: UInt8) -> Bool {
        let wanted = specification.namedColumns
        return specification.hasHeader && !wanted.isEmpty && Set(header.names(separator)).isSuperset(of: wanted)
    }

    /// Whether the specification requires more than one column.
    private var needsColumns: Bool {
        guard let value = specification.valueColumn else { return true }
        return value != .whole && !specification.keyColumns.contains(value)
    }

    private func title(_ first: InputSample.Row, columns: Int) -> InputLayout.Finding {
        TitleCheck.refusal(first, columns: columns, hasHeader: specification.hasHeader)
    }
}
