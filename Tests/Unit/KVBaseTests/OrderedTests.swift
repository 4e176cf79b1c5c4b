import KVBase
import Testing

// The sizes cross the thresholds for merging runs and for stack allocation.
@Test(arguments: [0, 1, 2, 3, 63, 64, 65, 129, 1_000])
func `ordered agrees with sorted, also about equal elements`(count: Int) {
    for step in [1, 7, 31, 97] {
        let elements = (0..<count).map { (key: $0 * step % 13, name: "element number \($0)") }
        #expect(elements.ordered { $0.key > $1.key }.map(\.name) == elements.sorted { $0.key > $1.key }.map(\.name))
        #expect(Set(elements.map(\.name)).ordered() == elements.map(\.name).sorted())
    }
}
