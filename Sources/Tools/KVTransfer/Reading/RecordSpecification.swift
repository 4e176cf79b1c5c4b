import KVClient
package import KVText

/// How records are laid out in a file.
package enum RecordFormat: String, Sendable, CaseIterable {
    /// Tab-separated columns, one record per line, without quoting or escaping.
    case tsv
    /// Comma-separated columns (RFC 4180).
    ///
    /// A quoted column may hold commas, line breaks and doubled quotes. Semicolons and tabs are also detected as
    /// separators.
    case csv
    /// One JSON object per line; a JSON array of objects is also accepted.
    case jsonl
}

/// A column of a record.
package enum Column: Hashable, Sendable, CustomStringConvertible {
    /// Selects a column by its position, starting at 1.
    case number(Int)
    /// Selects a column by its name in the header line or the JSON object.
    case name(String)
    /// The whole record: the line of JSON, or the columns with the delimiter between them.
    case whole

    /// Parses a column given as a number, as a name, or as `*` for the whole record.
    package init(_ text: String) {
        if text == "*" {
            self = .whole
        } else if let number = Int(text), number > 0, text.utf8.first != UInt8(ascii: "+") {
            self = .number(number)
        } else {
            self = .name(text)
        }
    }

    /// The column in the syntax that `init(_:)` reads.
    package var description: String {
        switch self {
        case .number(let number): String(number)
        case .name(let name): name
        case .whole: "*"
        }
    }
}

/// How a file's records become keys and values.
package struct RecordSpecification: Sendable, Equatable {
    /// The file format.
    package var format: RecordFormat
    /// The columns that make the key, in this order.
    package var keyColumns: [Column]
    /// The bytes that join the key columns.
    package var keySeparator: [UInt8]
    /// The column that holds the value.
    ///
    /// If nil, it is the only column outside the key, or `value` in JSON lines.
    package var valueColumn: Column?
    /// Whether the first record names the columns.
    package var hasHeader: Bool
    /// Lines that start with this byte are skipped; TSV and CSV only.
    package var comment: UInt8?
    /// Whether columns that start with `base64:` are decoded.
    ///
    /// TSV exports write binary data that way.
    package var decodesBase64: Bool
    /// The column separator for CSV and TSV; nil to detect it.
    package var separator: UInt8?
    /// The encoding of a file without a byte-order mark; nil for UTF-8.
    package var encoding: TextEncoding?
    /// Whether a first row that looks like a title is refused.
    package var refusesTitle = true
    /// Whether a TSV column that starts with `base64:` is refused unless `decodesBase64` is set.
    package var refusesBase64 = true

    /// The normalized column names that the header must contain.
    var namedColumns: Set<String> {
        Set(
            (keyColumns + [valueColumn].compactMap(\.self)).compactMap { column in
                if case .name(let name) = column { foldedName(Array(name.utf8)[...]) } else { nil }
            }
        )
    }

    /// Whether records have the export format, in which `expiresAt` sets the key's expiry.
    package var isExported: Bool { format == .jsonl && keyColumns == [.name("key")] && valueColumn == nil }

    /// Creates a specification.
    package init(
        format: RecordFormat,
        keyColumns: [Column],
        keySeparator: [UInt8] = Array("/".utf8),
        valueColumn: Column? = nil,
        hasHeader: Bool = false,
        comment: UInt8? = nil,
        decodesBase64: Bool = false
    ) {
        self.format = format
        self.keyColumns = keyColumns
        self.keySeparator = keySeparator
        self.valueColumn = valueColumn
        self.hasHeader = hasHeader
        self.comment = comment
        self.decodesBase64 = decodesBase64
    }
}

/// A key and a value read from a file.
package struct Record: Sendable, Equatable {
    /// The record's position in the file, counted from 0.
    package var ordinal: UInt64
    /// The line on which the record starts, counted from 1.
    package var line: UInt64
    /// The key.
    package var key: [UInt8]
    /// The value.
    package var value: [UInt8]
    /// When the key expires, in milliseconds since 1970; 0 for never.
    package var expiresAt: UInt64
    /// The elements, if the record is a part of a collection; `value` is empty then.
    package var collection: CollectionPart?

    /// The string, if the file leaves out its zeros and the reader `keepsSparse`; `value` is empty then.
    var sparse: SparseString?
    /// The commands that replace a write that a node has refused; see `StringLoad`.
    var alternative: [LoadCommands.Command]?

    /// Whether the next record is a further part of the same collection; `RecordFeed` finds that out.
    var isContinued = false

    /// About the bytes that are sent for the record's string.
    var stringBytes: Int { sparse?.transferBytes ?? value.count }

    var stringLoad: StringLoad {
        let expiry = KeyExpiry(copying: expiresAt)
        return sparse.map { StringLoad(key: key, $0, expiry: expiry) } ?? StringLoad(key: key, value, expiry: expiry)
    }

    /// Creates a record.
    package init(ordinal: UInt64, line: UInt64, key: [UInt8], value: [UInt8], expiresAt: UInt64 = 0) {
        self.ordinal = ordinal
        self.line = line
        self.key = key
        self.value = value
        self.expiresAt = expiresAt
    }
}

/// Why a file's record could not be read; `line` is where the record starts.
package enum RecordError: Error, Equatable, Sendable {
    /// The record has no such column.
    case missingColumn(line: UInt64, column: String, columns: Int)
    /// No value column was specified, and the record does not have exactly one column besides the key.
    case ambiguousValue(line: UInt64, columns: Int)
    /// A quoted column is not closed before the file ends.
    case unclosedQuote(line: UInt64)
    /// Text follows the closing quote of a column.
    case textAfterQuote(line: UInt64)
    /// The record is longer than any key and value may be.
    case tooLong(line: UInt64, bytesMax: Int)
    /// The line is not a JSON object, or is not valid text.
    case badJSON(line: UInt64, what: String)
    /// A column contains invalid base64.
    case badBase64(line: UInt64, column: String)
}

extension RecordError: CustomStringConvertible {
    /// Where the record starts.
    package var line: UInt64 {
        switch self {
        case .missingColumn(let line, _, _), .ambiguousValue(let line, _), .unclosedQuote(let line),
            .textAfterQuote(let line), .tooLong(let line, _), .badJSON(let line, _), .badBase64(let line, _):
            line
        }
    }

    /// A human-readable message that starts with the line number.
    package var description: String {
        switch self {
        case .missingColumn(let line, let column, let columns):
            "line \(line): no column \(column); the record has \(columns) column\(columns == 1 ? "" : "s")"
        case .ambiguousValue(let line, 0):
            "line \(line): no column is left for the value; check the file's format (--format tsv, csv or jsonl)"
        case .ambiguousValue(let line, let columns):
            "line \(line): \(columns) columns are not in the key; choose the value with --value-column"
        case .unclosedQuote(let line): "line \(line): the quote that opens here is never closed"
        case .textAfterQuote(let line):
            "line \(line): text after a closing quote; write a literal quote as two quotes (\"\")"
        case .tooLong(let line, let bytesMax): "line \(line): the record is over \(bytesMax) bytes"
        case .badJSON(let line, "invalid UTF-8"): "line \(line): the text is not UTF-8"
        case .badJSON(let line, let what): "line \(line): not a JSON object: \(what)"
        case .badBase64(let line, let column): "line \(line): column \(column) is not base64"
        }
    }
}
