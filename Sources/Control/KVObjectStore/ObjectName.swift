/// The names that mean the same in a folder and in a bucket.
///
/// A name consists of parts that `/` separates. A part has letters, digits and `-_.=@`, and does not start with a dot.
/// No object may be named like a folder of other objects, such as `log` next to `log/1`.
package enum ObjectName {
    /// S3 allows 1,024 bytes, which must also hold the destination's prefix.
    package static let lengthMax = 512

    package static func isValid(_ name: String) -> Bool {
        name.utf8.count <= lengthMax
            && name.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false).allSatisfy { part in
                (1...255).contains(part.count) && part.first != UInt8(ascii: ".") && part.allSatisfy(isAllowed)
            }
    }

    package static func check(_ name: String) throws(ObjectStoreError) {
        guard isValid(name) else {
            throw ObjectStoreError(
                .invalid,
                "\(name.debugDescription) is not an object name; use letters, digits and -_.=@ between slashes"
            )
        }
    }

    /// Checks that some valid name starts with `prefix`.
    package static func check(prefix: String) throws(ObjectStoreError) {
        if !isValid(prefix + "a") { try check(prefix) }
    }

    private static func isAllowed(_ byte: UInt8) -> Bool { byte.isLetterOrDigit || "-_.=@".utf8.contains(byte) }
}

extension UInt8 {
    var isLetterOrDigit: Bool {
        switch Unicode.Scalar(self) {
        case "a"..."z", "A"..."Z", "0"..."9": true
        default: false
        }
    }
}
