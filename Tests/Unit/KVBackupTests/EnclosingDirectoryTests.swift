import Testing

@testable import KVInspection

/// Offline tools search a file's parent directories for the node's lock and identity.
@Suite struct EnclosingDirectoryTests {
    @Test(arguments: [
        ("/data/log/1.log", ["/data/log", "/data", "/"]), ("log/1.log", ["log", ".", "./.."]),
        ("1.log", [".", "./..", "./../.."]), ("../log/1.log", ["../log", "..", "../.."]), ("/x", ["/"]),
    ])
    func `are found above a relative path too`(path: String, expected: [String]) {
        #expect(directories(above: path, countMax: 3) == expected)
    }
}
