import Testing

extension Trait where Self == ConditionTrait {
    /// Skips a test, with the reason, unless these programs are installed.
    static func needs(_ programs: String...) -> Self {
        let missing = programs.first { Programs.installed($0) == nil }
        return .enabled(if: missing == nil, "\(missing ?? "") is not installed")
    }
}
