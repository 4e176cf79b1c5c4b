/// The column names in a header.
///
/// A lookup tries the exact name first, and then ignores case and surrounding spaces.
struct ColumnNames {
    private(set) var all: [String] = []
    private var exact: [String: Int] = [:]
    /// For each normalized name, its first column and whether the name is unique.
    private var folded: [String: (index: Int, isUnique: Bool)] = [:]

    /// The number of columns, excluding unnamed trailing columns.
    private(set) var namedCount = 0

    init() {}

    init(_ columns: [ArraySlice<UInt8>]) {
        for (index, column) in columns.enumerated() {
            let name = String(decoding: column, as: UTF8.self)
            all.append(name)
            if exact[name] == nil { exact[name] = index }
            let key = foldedName(column)
            folded[key] = folded[key].map { ($0.index, false) } ?? (index, true)
            if !key.isEmpty { namedCount = index + 1 }
        }
    }

    /// The column with exactly this name.
    func exactly(_ name: String) -> Int? { exact[name] }

    subscript(_ name: String) -> Int? {
        if let index = exact[name] { return index }
        guard let found = folded[foldedName(Array(name.utf8)[...])], found.isUnique else { return nil }
        return found.index
    }

    /// Whether most columns have no name, as in a title or in a row of group names above the real header.
    var looksLikeTitle: Bool {
        all.count > 2 && all.count { !$0.allSatisfy(\.isWhitespace) } * 2 <= all.count
    }

    /// The names, shortened and joined for an error message.
    var listed: String {
        let shown = all.prefix(20).map { $0.count > 40 ? "\($0.prefix(40))…" : $0 }.joined(separator: ", ")
        return all.count > 20 ? shown + ", …" : shown
    }
}
