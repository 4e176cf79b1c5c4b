package enum ProductVersion {
    /// The version in the form major.minor.patch, as printed by `--version`.
    package static let text = "1.0.0"
}
