/// The version that all programs of this source have.
package enum ProductVersion {
    /// As `--version` prints it: major.minor.patch.
    package static let text = "1.0.0"
}
