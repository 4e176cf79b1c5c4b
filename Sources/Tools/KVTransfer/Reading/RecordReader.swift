import FoundationEssentials
import KVClient
import KVJSON
import KVText

/// Reads a file's records in constant memory: call `feed`, then `next` until it returns nil, and repeat.
///
/// `TextDecoder` converts the bytes to UTF-8, and `InputLayout` detects the layout. `DelimitedParser` then finds
/// columns, or `JSONObjectSplitter` finds objects. The specification selects the key and the value.
package struct RecordReader {
    private let specification: RecordSpecification
    private let recordBytesMax: Int
    /// The text that is buffered until the layout is known; nil afterwards.
    private var head: [UInt8]? = []
    /// The size of `head` at the last inconclusive attempt to detect the layout.
    private var headTriedCount = 0
    private var decoder: TextDecoder
    /// The first bytes of the input, before decoding.
    private var signature: [UInt8] = []
    /// An error found by `feed`, which `next` throws.
    private var fault: (error: RecordError, explanation: String)?

    private var parser: DelimitedParser
    private var splitter: JSONObjectSplitter?
    private var layout: InputLayout
    private var isSeparatorLineDue = false
    private var isHeaderRead: Bool
    private var names = ColumnNames()
    private var nextOrdinal: UInt64 = 0
    private var collections = CollectionLineReader()
    /// The positions of the key columns and then the value column; nil if the header has no such column.
    private var columnPositions: [Int?] = []
    /// The positions of the key columns in the current record.
    private var keyPositions: [Int] = []

    /// Whether a string that the file has without its zeros stays in that form.
    var keepsSparse = false

    /// More detail about the last error and how to fix it, if available.
    package private(set) var explanation: String?

    /// A reader at the start of a file.
    package init(_ specification: RecordSpecification) {
        self.init(specification, recordBytesMax: ImportLimits.recordBytesMax)
    }

    init(_ specification: RecordSpecification, recordBytesMax: Int) {
        self.specification = specification
        self.recordBytesMax = recordBytesMax
        decoder = TextDecoder(specification.encoding)
        layout = InputLayout(separator: lineFeed)
        parser = DelimitedParser(layout, comment: nil)
        isHeaderRead = !specification.hasHeader || specification.format == .jsonl
    }

    // MARK: Input

    /// Supplies the next piece of the file.
    ///
    /// Call `next` until it returns nil before feeding more.
    package mutating func feed(_ piece: [UInt8]) {
        take(piece, isLast: false)
    }

    /// Marks the end of the file.
    package mutating func finish() {
        take([], isLast: true)
        // A row that ends at invalid text is incomplete, and must not become a record.
        guard decoder.failure == nil else { return }
        parser.finish()
        splitter?.finish()
    }

    private mutating func take(_ bytes: [UInt8], isLast: Bool) {
        guard fault == nil else { return }
        signature += bytes.prefix(4 - signature.count)
        if let (name, remedy) = Self.container(signature) {
            return refuse(.badJSON(line: 1, what: name), "line 1: this is a \(name) file; \(remedy)")
        }
        let piece = decoder.decode(bytes, isLast: isLast)
        guard let held = head else { return pass(piece) }
        // A pipe may deliver single bytes, so retry detection only after a line ending or when the buffer has doubled.
        let hasLineEnd = held.last == carriageReturn || piece.contains { $0 == lineFeed || $0 == carriageReturn }
        head = held + piece
        let count = held.count + piece.count
        guard !isLast, decoder.failure == nil else { return findLayout(isWhole: true) }
        let isDue = count >= 2 * headTriedCount || count >= InputLayout.headBytesMax
        guard isDue || (hasLineEnd && count < 4096) else { return }
        headTriedCount = count
        findLayout(isWhole: false)
    }

    private mutating func findLayout(isWhole: Bool) {
        guard let text = head else { return }
        switch InputLayout.find(in: text, isWhole: isWhole, specification) {
        case .undecided: return
        case .refused(let line, let why):
            // The text may only look wrong because decoding has stopped early.
            guard decoder.failure == nil else { return }
            return refuse(.missingColumn(line: line, column: keyName, columns: 1), "line \(line): \(why)")
        case .layout(var layout):
            // UTF-16 tables come from Windows spreadsheets, which quote columns.
            let isWide = decoder.encoding == .utf16LittleEndian || decoder.encoding == .utf16BigEndian
            if specification.format == .tsv, specification.separator == nil, isWide { layout.quote = quotationMark }
            self.layout = layout
            head = nil
            isSeparatorLineDue = layout.hasSeparatorLine
            if layout.isObjectStream {
                splitter = JSONObjectSplitter(bytesMax: recordBytesMax)
            } else {
                let comment = specification.format == .jsonl ? nil : specification.comment
                parser = DelimitedParser(layout, comment: comment, bytesMax: recordBytesMax)
            }
            pass(text)
        }
    }

    /// Recognizes ZIP and gzip files, to give a helpful error.
    private static func container(_ head: [UInt8]) -> (name: String, remedy: String)? {
        if head.starts(with: [0x50, 0x4b, 3, 4]) { return ("ZIP", "if it is a spreadsheet, save it as CSV") }
        if head.starts(with: [0x1f, 0x8b]) { return ("gzip", "decompress it first: zcat FILE | kvctl import -") }
        return nil
    }

    private mutating func pass(_ text: [UInt8]) {
        guard !text.isEmpty else { return }
        if splitter != nil { splitter?.feed(text) } else { parser.feed(text) }
    }

    private mutating func refuse(_ error: RecordError, _ explanation: String) {
        fault = fault ?? (error, explanation)
    }

    /// Call it after the last record, when the parser has reached the invalid text.
    private mutating func refuse(_ failure: TextError) {
        let line = head.map { UInt64($0.count { $0 == lineFeed }) + 1 } ?? splitter?.currentLine ?? parser.currentLine
        let advice =
            switch failure {
            case .zeroByte: "name the encoding, such as --encoding \(TextEncoding.utf16LittleEndian.rawValue),"
            case .invalid(.utf8): "name the encoding, such as --encoding \(TextEncoding.windows1252.rawValue),"
            default: "check the file and --encoding,"
            }
        refuse(
            .badJSON(line: line, what: failure.cause),
            "line \(line): \(failure.cause); \(advice) or pass --encoding bytes to store the data unchanged"
        )
    }

    // MARK: Records

    /// Returns the next record; nil if more input is needed or the input has ended.
    /// - Throws: `RecordError` with the line number; the reader cannot continue afterwards.
    package mutating func next() throws(RecordError) -> Record? {
        explanation = nil
        if head == nil {
            while try advance() {
                if let record = try record() { return record }
            }
        }
        if let failure = decoder.failure { refuse(failure) }
        guard let fault else { return nil }
        explanation = fault.explanation
        throw fault.error
    }

    private mutating func advance() throws(RecordError) -> Bool {
        splitter == nil ? try parser.next() : try splitter?.next() ?? false
    }

    private var line: UInt64 { splitter?.line ?? parser.line }

    /// Converts the parsed row to a record; nil for a header, a `sep=` line or a blank row.
    private mutating func record() throws(RecordError) -> Record? {
        if splitter == nil, isBlank { return nil }
        if isSeparatorLineDue {
            isSeparatorLineDue = false
            return nil
        }
        if parser.hasPlainQuote, specification.format == .tsv { try checkQuotes() }
        guard isHeaderRead else {
            isHeaderRead = true
            try readHeader()
            return nil
        }
        try checkBase64()
        var record = Record(ordinal: nextOrdinal, line: line, key: [], value: [])
        if specification.format == .jsonl {
            try fillFromJSON(&record)
        } else {
            try fillFromColumns(&record)
        }
        if !keepsSparse, let sparse = record.sparse.take() { record.value = sparse.whole }
        nextOrdinal += 1
        return record
    }

    /// Whether a row has only separators or spaces, like an empty spreadsheet row.
    ///
    /// There is one exception: in a TSV export, two empty columns mean an empty key with an empty value.
    private var isBlank: Bool {
        guard !parser.hasQuotes else { return false }
        if parser.count == 1 { return parser.bytes.allSatisfy { $0 == space || $0 == tab } && !parser.bytes.isEmpty }
        guard parser.bytes.isEmpty else { return false }
        let mayBeExport = nextOrdinal == 0 || specification.decodesBase64
        return layout.quote != nil || specification.hasHeader || parser.count > 2 || !mayBeExport
    }

    /// Rejects a column of a TSV export that would be stored as its encoded text.
    private mutating func checkBase64() throws(RecordError) {
        guard specification.format == .tsv, specification.refusesBase64, !specification.decodesBase64,
            let position = (0..<parser.count).first(where: { parser.column($0).starts(with: base64Mark) })
        else { return }
        explanation =
            "line \(line): a column starts with 'base64:'. If the file is an export, pass --decode-base64. If that is"
            + " ordinary text, pass --no-decode-base64"
        throw .badBase64(line: line, column: Column.number(position + 1).description)
    }

    /// Rejects a TSV column with an unclosed quote, which suggests a quoted value split at a tab or line break.
    ///
    /// The check is skipped for exports, and if the separator was given explicitly.
    private mutating func checkQuotes() throws(RecordError) {
        guard specification.separator == nil, !specification.decodesBase64 else { return }
        let isOpen = (0..<parser.count).contains { index in
            parser.column(index).first == quotationMark && parser.column(index).count { $0 == quotationMark } == 1
        }
        guard isOpen else { return }
        explanation =
            "line \(line): a quote opens a column but does not close it. If quotes enclose columns, pass --format csv "
            + "--separator tab. If quotes are ordinary text, pass --separator tab"
        throw .unclosedQuote(line: line)
    }

    // MARK: Columns

    private var keyName: String { specification.keyColumns.first?.description ?? "" }

    private mutating func readHeader() throws(RecordError) {
        names = ColumnNames((0..<parser.count).map { parser.column($0) })
        guard specification.namedColumns.isEmpty, names.looksLikeTitle else { return }
        explanation =
            "line \(line): only \(names.all.count { !$0.isEmpty }) of \(names.all.count) columns have a name here; "
            + "if this is a title or a row of group names, remove the lines above the column names"
        throw .missingColumn(line: line, column: keyName, columns: parser.count)
    }

    /// Looks up the key and value columns in the header once, instead of for every record.
    private mutating func findPositions() {
        func position(_ column: Column) -> Int? {
            switch column {
            case .number(let number): names.exactly(String(number)) ?? number - 1
            case .name(let name): names[name]
            case .whole: nil
            }
        }
        columnPositions = specification.keyColumns.map(position) + [specification.valueColumn.flatMap(position)]
    }

    /// Returns a column's position, or throws if the record lacks the column.
    private mutating func require(_ position: Int?, _ column: Column) throws(RecordError) -> Int {
        if let position, position < parser.count { return position }
        if case .name(let name) = column { explainMissing(name) } else { explainComment() }
        throw .missingColumn(line: line, column: column.description, columns: parser.count)
    }

    private mutating func explainComment() {
        guard parser.column(0).first == UInt8(ascii: "#"), specification.comment == nil else { return }
        explanation = "line \(line): this looks like a comment; to skip comment lines, pass --comment '#'"
    }

    private mutating func explainMissing(_ name: String) {
        guard specification.hasHeader else {
            explanation =
                "line \(line): cannot find column '\(name)' without a header; if the first row names the columns, pass --header"
            return
        }
        guard names[name] == nil else { return }
        let first = names.all.first ?? ""
        let remedy =
            first.hasPrefix("#")
            ? "; to skip comment lines, pass --comment '#'"
            : names.all.count == 1 || names.looksLikeTitle
                ? "; if this is a title or a row of group names, remove the lines above the column names" : ""
        explanation = "line \(line): the header has no column '\(name)'; it has: \(names.listed)\(remedy)"
    }

    private mutating func fillFromColumns(_ record: inout Record) throws(RecordError) {
        if columnPositions.isEmpty { findPositions() }
        keyPositions.removeAll(keepingCapacity: true)
        var key: [UInt8] = []
        for (index, column) in specification.keyColumns.enumerated() {
            if index > 0 { key += specification.keySeparator }
            guard column != .whole else {
                key += wholeRecord()
                continue
            }
            let position = try require(columnPositions[index], column)
            keyPositions.append(position)
            try append(position, column, to: &key)
        }
        if specification.hasHeader { try checkKey() }
        record.key = key
        switch specification.valueColumn {
        case .whole?: record.value = wholeRecord()
        case let column?:
            try readValue(try require(columnPositions[columnPositions.count - 1], column), column, into: &record)
        case nil:
            let only = try columnLeft()
            try readValue(only, .number(only + 1), into: &record)
        }
    }

    private func readValue(_ position: Int, _ column: Column, into record: inout Record) throws(RecordError) {
        guard specification.decodesBase64, parser.column(position).starts(with: SparseString.columnMark) else {
            return try append(position, column, to: &record.value)
        }
        record.sparse = SparseString(column: parser.column(position))
        if record.sparse == nil { throw .badBase64(line: line, column: column.description) }
    }

    /// Rejects a row whose key is empty, because such rows would overwrite each other.
    ///
    /// It also rejects `-` as the first key, which suggests a row of units below the header.
    private mutating func checkKey() throws(RecordError) {
        guard !keyPositions.isEmpty else { return }
        let isEmpty = keyPositions.allSatisfy { parser.column($0).isEmpty }
        let isDash = nextOrdinal == 0 && keyPositions.allSatisfy { Array(parser.column($0)) == [UInt8(ascii: "-")] }
        guard isEmpty || isDash else { return }
        explanation =
            "line \(line): the key column is \(isEmpty ? "empty" : "'-'"); "
            + (nextOrdinal == 0
                ? "if this is a row of units below the header, remove it" : "give the row a key, or remove it")
        throw .missingColumn(line: line, column: keyName, columns: parser.count)
    }

    /// Finds the only column that is not part of the key, ignoring a trailing separator.
    private mutating func columnLeft() throws(RecordError) -> Int {
        let left = (0..<parser.count).filter { !keyPositions.contains($0) }
        if left.count == 2, left[1] == parser.count - 1, parser.column(left[1]).isEmpty, !parser.column(left[0]).isEmpty
        {
            return left[0]
        }
        guard left.count == 1, let only = left.first else {
            explainComment()
            throw .ambiguousValue(line: line, columns: left.count)
        }
        return only
    }

    private func append(_ position: Int, _ column: Column, to bytes: inout [UInt8]) throws(RecordError) {
        let field = parser.column(position)
        guard specification.decodesBase64, field.starts(with: base64Mark) else {
            bytes += field
            return
        }
        guard let data = Data(base64Encoded: Data(field.dropFirst(base64Mark.count))) else {
            throw .badBase64(line: line, column: column.description)
        }
        bytes += data
    }

    /// The whole record as one line.
    ///
    /// CSV is normalized to commas and minimal quoting.
    private func wholeRecord() -> [UInt8] {
        // Drop the unnamed, empty columns that trailing separators create.
        var count = parser.count
        while count > 1, count > names.namedCount, !names.all.isEmpty, parser.column(count - 1).isEmpty { count -= 1 }
        let separator = specification.format == .csv ? UInt8(ascii: ",") : tab
        var out: [UInt8] = []
        out.reserveCapacity(parser.bytes.count + 3 * count)
        for index in 0..<count {
            if index > 0 { out.append(separator) }
            if layout.quote == nil {
                out += parser.column(index)
            } else {
                RecordWriter.appendQuoted(parser.column(index), separator: separator, isAlone: count == 1, to: &out)
            }
        }
        return out
    }

    // MARK: JSON

    private mutating func fillFromJSON(_ record: inout Record) throws(RecordError) {
        let text = splitter?.bytes[...] ?? parser.column(0)
        let members: [String: JSONMember]
        do throws(JSONError) {
            members = try JSONMember.all(in: text)
        } catch {
            throw .badJSON(line: line, what: error.what)
        }
        for (index, column) in specification.keyColumns.enumerated() {
            if index > 0 { record.key += specification.keySeparator }
            record.key += try bytes(column, members, text)
        }
        do throws(JSONError) {
            if specification.isExported {
                record.collection = try collections.part(members, of: record)
                record.expiresAt = try ExpiryMember.read(members)
            }
        } catch {
            explanation = "line \(line): \(error.what)"
            throw .badJSON(line: line, what: error.what)
        }
        guard record.collection == nil else { return }
        let column = specification.valueColumn ?? .name("value")
        do { record.value = try bytes(column, members, text) } catch {
            guard case .missingColumn = error, column == .name("value"), members["ranges"] != nil else { throw error }
            var string = SparseString()
            guard let length = string.appendRanges(of: members) else {
                let what = "'ranges' must be objects with 'offset' and 'value64', in order and within 'length'"
                explanation = "line \(line): \(what)"
                throw .badJSON(line: line, what: what)
            }
            string.extend(to: length)
            record.sparse = string
        }
    }

    /// Returns the content of a string member, or the JSON text of any other member.
    ///
    /// If no member has the column's name, the lookup tries `<name>64`, which is the name that exports use for base64
    /// data. As a last resort, it matches names case-insensitively.
    private func bytes(
        _ column: Column,
        _ members: [String: JSONMember],
        _ text: ArraySlice<UInt8>
    ) throws(RecordError) -> [UInt8] {
        guard column != .whole else { return Array(text) }
        let name = column.description
        if let member = members[name] { return member.bytes }
        guard case .string(let encoded)? = members[name + "64"] else {
            let folded = foldedName(Array(name.utf8)[...])
            let alike = members.filter { foldedName(Array($0.key.utf8)[...]) == folded }
            if alike.count == 1, let member = alike.first?.value { return member.bytes }
            throw .missingColumn(line: line, column: name, columns: members.count)
        }
        guard let data = Data(base64Encoded: Data(encoded)) else {
            throw .badBase64(line: line, column: name + "64")
        }
        return Array(data)
    }
}

/// The prefix of a base64-encoded TSV column.
let base64Mark = Array("base64:".utf8)
