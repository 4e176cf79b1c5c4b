import KVBase
package import KVClient
import KVJSON

/// Writes records as lines that `RecordReader` reads back to the same bytes.
package struct RecordWriter: Sendable {
    private let format: RecordFormat

    /// Creates a writer for TSV or JSON lines; nil for CSV, which cannot represent binary data.
    package init?(_ format: RecordFormat) {
        guard format != .csv else { return nil }
        self.format = format
    }

    /// Appends one record's line.
    ///
    /// JSON lines have `key`, `value`, and `expiresAt` if the key expires. Data that is not UTF-8 goes into `key64` or
    /// `value64` as base64. So does a value of over 16 MiB, which escapes could make too long to read.
    ///
    /// TSV has the key and the value. A column is written as `base64:…` if it is not UTF-8, contains a tab, line break
    /// or zero byte, or has an ambiguous prefix. Read it with `decodesBase64`.
    ///
    /// A scan does not return the elements of a collection, or a string of over 16 MiB. Such a row gets no value, so an
    /// import refuses it.
    package func append(_ row: ScanPage.Row, to out: inout [UInt8]) {
        switch format {
        case .tsv, .csv:
            Self.appendColumn(key: row.key, to: &out)
            guard row.hasValue else { break }
            out.append(UInt8(ascii: "\t"))
            // Base64-encode a value with an unmatched leading quote, because a reader would report an unclosed column.
            let isOpen = row.value.first == quotationMark && !row.value.dropFirst().contains(quotationMark)
            Self.appendColumn(row.value, isMark: isOpen, to: &out)
        case .jsonl:
            JSONText.append(to: &out, escapesDelete: false) { json in
                json.object {
                    $0.field("key", textOrBase64: row.key)
                    if row.hasValue, row.value.count > Limits.valueBytesMax {
                        $0.field("value64", base64: row.value)
                    } else if row.hasValue {
                        $0.field("value", textOrBase64: row.value)
                    } else {
                        $0.field("type", row.type.rawValue)
                    }
                    if row.expiresAt > 0 { $0.field("expiresAt", row.expiresAt) }
                }
            }
        }
        out.append(lineFeed)
    }

    /// Appends the line of a string without its zeros.
    package func append(key: [UInt8], _ string: SparseString, expiresAt: UInt64, to out: inout [UInt8]) {
        if format == .jsonl {
            JSONText.append(to: &out, escapesDelete: false) { json in
                json.object {
                    $0.field("key", textOrBase64: key)
                    string.write(to: &$0)
                    if expiresAt > 0 { $0.field("expiresAt", expiresAt) }
                }
            }
        } else {
            Self.appendColumn(key: key, to: &out)
            out.append(tab)
            string.appendColumn(to: &out)
        }
        out.append(lineFeed)
    }

    private static func appendColumn(key: [UInt8], to out: inout [UInt8]) {
        // Base64-encode a key that starts with a quote or `sep=`, because a reader would treat that prefix as syntax.
        appendColumn(key, isMark: key.first == quotationMark || key.starts(with: "sep=".utf8), to: &out)
    }

    /// Appends a column of CSV, with quotes around it if it needs them (RFC 4180).
    static func appendQuoted(_ column: ArraySlice<UInt8>, separator: UInt8, isAlone: Bool, to out: inout [UInt8]) {
        let isPlain = !column.contains {
            $0 == separator || $0 == quotationMark || $0 == lineFeed || $0 == carriageReturn
        }
        // Quote a lone empty column, because a reader skips blank lines.
        guard !isPlain || (isAlone && column.isEmpty) else {
            out += column
            return
        }
        out.append(quotationMark)
        for byte in column {
            if byte == quotationMark { out.append(quotationMark) }
            out.append(byte)
        }
        out.append(quotationMark)
    }

    private static func appendColumn(_ bytes: [UInt8], isMark: Bool, to out: inout [UInt8]) {
        let isPlain =
            !isMark && !bytes.contains { $0 == tab || $0 == lineFeed || $0 == carriageReturn || $0 == 0 }
            && !bytes.starts(with: base64Mark) && !bytes.starts(with: byteOrderMark)
            && (try? UTF8Span(validating: bytes.span)) != nil
        if isPlain {
            out += bytes
        } else {
            out += base64Mark
            Base64.append(bytes, to: &out)
        }
    }
}

extension JSONText {
    /// Writes valid UTF-8 as the field `name`, and other bytes in base64 as `name64`.
    mutating func field(_ name: String, textOrBase64 bytes: [UInt8]) {
        if !field(name, ifUTF8: bytes) { field(name + "64", base64: bytes) }
    }
}
