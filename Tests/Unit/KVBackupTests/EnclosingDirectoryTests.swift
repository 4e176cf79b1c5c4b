import Testing

@testable import KVInspection

/// Offline tools look for a node's lock and identity above the file that they are given.
@Suite struct EnclosingDirectoryTests {
    @Test(arguments: [
        ("/data/log/1.log", ["/data/log", "/data", "/"]), ("log/1.log", ["log", ".", "./.."]),
        ("1.log", [".", "./..", "./../.."]), ("../log/1.log", ["../log", "..", "../.."]), ("/x", ["/"]),
    ])
    func `are found above a relative path too`(path: String, expected: [String]) {
        #expect(directories(above: path, countMax: 3) == expected)
    }
}
