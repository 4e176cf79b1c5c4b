/// Aligns rows of equal length in columns two spaces apart, without trailing spaces.
///
/// `isRight` selects the right-aligned cells by zero-based line and column.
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
