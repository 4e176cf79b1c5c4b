/// Lines of cells with the columns below each other, two spaces apart, nothing at the ends; all lines have as many cells.
///
/// `isRight` says which cells stand at the right of their column, as numbers do: by line and column, from 0.
package func columnLines(_ cells: [[String]], isRight: (_ line: Int, _ column: Int) -> Bool) -> [String] {
    let widths = (cells.first ?? []).indices.map { column in cells.map { $0[column].count }.max() ?? 0 }
    return cells.enumerated().map { number, line in
        var text = ""
        for (column, cell) in line.enumerated() {
            let padding = String(repeating: " ", count: widths[column] - cell.count)
            text += (column > 0 ? "  " : "") + (isRight(number, column) ? padding + cell : cell + padding)
        }
        while text.last == " " { text.removeLast() }
        return text
    }
}
