package enum ProductVersion {
    /// The version in the form major.minor.patch, as printed by `--version`.
    ///
    /// scripts/dist reads this line for the packages and the Helm chart.
    package static let text = "1.1.0"
}
