/// Counts the records of a table that look like those of a TSV export, but are not decoded.
///
/// They only cause a warning, because a user's own text may start with `base64:` too.
struct EncodingWarning {
    private var count = 0
    private var firstLine: UInt64 = 0

    mutating func check(_ records: [Record], readWith specification: RecordSpecification) {
        guard specification.format == .tsv, !specification.decodesBase64 else { return }
        for record in records where record.key.starts(with: base64Mark) || record.value.starts(with: base64Mark) {
            if count == 0 { firstLine = record.line }
            count += 1
        }
    }

    var texts: [String] {
        guard count > 0 else { return [] }
        let lines = "line \(firstLine)" + (count > 1 ? " and \(count - 1) more" : "")
        return [
            "\(lines): a column starts with 'base64:', and was not decoded. If the file is an export, import it again "
                + "with --decode-base64, and delete any keys that start with 'base64:'"
        ]
    }
}
