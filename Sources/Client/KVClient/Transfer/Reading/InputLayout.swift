/// How an input separates its records and columns, as far as its first records tell.
///
/// People and spreadsheets save one table in many ways. Files as `RecordFormat` describes them are read as they are; the others are
/// recognised here, before the first record is read.
struct InputLayout: Equatable, Sendable {
    /// What stands between columns.
    var separator: UInt8
    /// What encloses a column that has a separator in it; nil where every byte stands for itself.
    var quote: UInt8? = nil
    /// Whether a carriage return alone ends a line, as on an old Mac.
    var returnEndsLine = false
    /// Whether the spaces behind a separator belong to it.
    var skipsSpaces = false
    /// Whether the first record only names the separator (`sep=;`), as spreadsheets write it for each other.
    var hasSeparatorLine = false
    /// Whether the JSON objects are not one a line: an array, or objects over several lines.
    var isObjectStream = false

    /// What the start of an input tells.
    enum Finding: Equatable {
        /// The end of a record is needed that is not here yet.
        case undecided
        case layout(InputLayout)
        /// It cannot be read as it is, from this line on.
        case refused(line: UInt64, why: String)
    }

    /// How much of an input is looked at.
    static let headBytesMax = 64 * 1024

    /// Looks at the start of an input, as UTF-8.
    ///
    /// The same bytes give the same finding however they arrive, since it needs no more than it waits for: one record, or two below a header,
    /// where these leave no doubt, else as much as `headBytesMax`.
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
            // A line is one column: no byte but its end ends one.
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

    /// Whether a carriage return alone ends lines; nil where that cannot be told yet.
    ///
    /// It does where no line feed is in sight and the lines that it makes have equally many columns. Elsewhere it is text.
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
        // The last may be cut off.
        return InputSample.separators.contains { byte in
            rows[0].count(of: byte) > 0 && rows[0].count(of: byte) == rows[1].count(of: byte)
        }
    }
}

extension RecordFormat {
    /// What a file is read as if nobody says it: by its name, else by how it begins.
    package static func guess(fileExtension: String?, head: [UInt8]) -> RecordFormat {
        switch fileExtension?.lowercased() {
        case "csv": return .csv
        case "tsv", "tab": return .tsv
        case "jsonl", "ndjson", "json": return .jsonl
        default: break
        }
        // The head may be cut within a character, so its text is not checked here.
        guard let found = InputEncoding.detect(head) else { return .tsv }
        var decoder = InputDecoder(found.encoding)
        let text = (try? decoder.decode(Array(head.dropFirst(found.markCount)))) ?? head
        let marks = text.lazy.filter { !isSpace($0) }.prefix(2)
        return [Array("{\"".utf8), Array("[{".utf8), Array("{}".utf8)].contains(Array(marks)) ? .jsonl : .tsv
    }
}

let quotationMark = UInt8(ascii: "\"")
let tab = UInt8(ascii: "\t")
