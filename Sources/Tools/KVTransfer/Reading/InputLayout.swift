package import KVText

/// How an input separates records and columns, as detected from its first records.
///
/// This covers the variants of `RecordFormat` that spreadsheets and editors produce.
struct InputLayout: Equatable, Sendable {
    var separator: UInt8
    /// The quote character; nil if the format has no quoting.
    var quote: UInt8? = nil
    /// Whether a carriage return alone ends a line, as on an old Mac.
    var returnEndsLine = false
    /// Whether spaces after a separator are ignored.
    var skipsSpaces = false
    /// Whether the first line only declares the separator (`sep=;`), as some spreadsheets do.
    var hasSeparatorLine = false
    /// Whether the JSON is an array or has multi-line objects, instead of one object per line.
    var isObjectStream = false

    enum Finding: Equatable {
        /// More input is needed.
        case undecided
        case layout(InputLayout)
        /// The input cannot be imported, because of this line.
        case refused(line: UInt64, why: String)
    }

    /// The maximum amount of input that detection examines.
    static let headBytesMax = 64 * 1024

    /// Detects the layout from the start of a UTF-8 input.
    ///
    /// The result does not depend on how the input is split into pieces. Detection waits for one record, or two with a
    /// header. If those are ambiguous, it waits for up to `headBytesMax`.
    static func find(in head: [UInt8], isWhole: Bool, _ specification: RecordSpecification) -> Finding {
        let isEnough = isWhole || head.count >= headBytesMax
        guard let returnEndsLine = returnEndsLine(head, isEnough, specification) else { return .undecided }
        let lineEnd = returnEndsLine ? carriageReturn : lineFeed
        func rows(hasQuotes: Bool) -> [InputSample.Row] {
            let comment = specification.format == .jsonl ? nil : specification.comment
            return InputSample(
                head,
                lineEnd: lineEnd,
                comment: comment,
                hasQuotes: hasQuotes,
                isWhole: isWhole,
                isEnough: isEnough
            ).rows
        }
        let lines = rows(hasQuotes: false)
        guard lines.first != nil || isEnough else { return .undecided }
        if let first = lines.first, first.text.starts(with: Array("```".utf8)),
            specification.format != .tsv || first.count(of: tab) == 0
        {
            let why = "``` is a Markdown code fence; remove this line and the closing fence"
            return .refused(line: first.line, why: why)
        }
        var finding: Finding
        if specification.format == .jsonl {
            // Using the line feed as separator makes each line a single column.
            finding = .layout(InputLayout(separator: lineFeed, isObjectStream: lines.first?.isObjectStream ?? false))
        } else {
            let search = SeparatorSearch(
                lines: lines,
                rows: rows(hasQuotes: true),
                specification: specification,
                isEnough: isEnough
            )
            finding = search.run()
            if case .layout(let layout) = finding, specification.refusesTitle, !specification.hasHeader,
                !specification.decodesBase64
            {
                let rows = layout.quote == nil ? lines : search.rows
                finding = TitleCheck(rows: rows, layout: layout, isEnough: isEnough).run()
            }
        }
        if case .layout(var layout) = finding {
            layout.returnEndsLine = returnEndsLine
            finding = .layout(layout)
        }
        return finding
    }

    /// Whether the input uses a lone CR as its line ending; nil if more input is needed.
    ///
    /// This is assumed if the sample has no line feed, and splitting at CR gives lines with equal column counts.
    private static func returnEndsLine(_ head: [UInt8], _ isEnough: Bool, _ specification: RecordSpecification) -> Bool?
    {
        guard let first = head.firstIndex(where: { $0 == lineFeed || $0 == carriageReturn }) else {
            return isEnough ? false : nil
        }
        if head[first] == lineFeed || head[first...].contains(lineFeed) { return false }
        guard isEnough else { return nil }
        guard specification.format != .jsonl else { return true }
        let comment = specification.comment
        let sample = InputSample(
            head,
            lineEnd: carriageReturn,
            comment: comment,
            hasQuotes: true,
            isWhole: true,
            isEnough: true
        )
        let rows = sample.rows
        guard rows.count > 1 else { return false }
        // Compare only the first two rows, because the last row may be truncated.
        return InputSample.separators.contains { byte in
            rows[0].count(of: byte) > 0 && rows[0].count(of: byte) == rows[1].count(of: byte)
        }
    }
}

extension RecordFormat {
    /// Guesses the format from the file extension, or else from the first bytes.
    package static func guess(fileExtension: String?, head: [UInt8], encoding: TextEncoding? = nil) -> RecordFormat {
        switch fileExtension?.lowercased() {
        case "csv": return .csv
        case "tsv", "tab": return .tsv
        case "jsonl", "ndjson", "json": return .jsonl
        default: break
        }
        var decoder = TextDecoder(encoding)
        let marks = decoder.decode(head).lazy.filter { !isSpace($0) }.prefix(2)
        return [Array("{\"".utf8), Array("[{".utf8), Array("{}".utf8)].contains(Array(marks)) ? .jsonl : .tsv
    }
}

let quotationMark = UInt8(ascii: "\"")
let tab = UInt8(ascii: "\t")
