import KVCollections
import KVRequests

extension StoredValue {
    var isSpreadCollection: Bool { kind.isSpread && !kind.isPagedString }

    /// The header of a string in pages; nil for other values, and if the row is damaged.
    var stringHeader: StringHeader? { kind.isPagedString ? try? StringHeader(bytes) : nil }

    /// The size of a long string's stored pages, as `limits.value_bytes` counts it by default; 0 for other values.
    ///
    /// The header knows this size, so eviction and statistics never read the pages.
    var stringPageBytes: Int { stringHeader?.storedBytes ?? 0 }
}
