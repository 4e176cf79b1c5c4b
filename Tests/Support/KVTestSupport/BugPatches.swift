import Foundation
package import Testing

/// The patches in Tests/Bugs, which hold the planted bugs of KVRaft and KVStorage.
package enum BugPatches {
    /// Whether scripts/with-bugs has made this build.
    package static let areApplied = ProcessInfo.processInfo.environment["KV_PATCHED"] != nil
    package static let paths = ["Tests/Bugs/KVRaft.patch", "Tests/Bugs/KVStorage.patch"]
    /// The arguments of a test that runs without its bug, and with the bug if this build has it.
    package static let withoutAndWith = areApplied ? [false, true] : [false]

    /// Whether this build lacks a bug, which is named by its case in `PlantedBug`.
    package static func lack(_ bug: String) throws -> Bool {
        try !areApplied
            && paths.contains { try String(contentsOf: Project.file($0), encoding: .utf8).contains("(.\(bug))") }
    }
}

extension Trait where Self == ConditionTrait {
    package static var needsBugPatches: Self {
        .enabled(if: BugPatches.areApplied, "planted bugs of the core, which scripts/with-bugs builds")
    }
}
