/// The version shared by all kv programs.
package enum ProductVersion {
    /// As `--version` prints it: major.minor.patch.
    package static let text = "1.0.0"
}
