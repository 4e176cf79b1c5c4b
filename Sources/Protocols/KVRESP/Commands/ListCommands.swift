import KVRequests

extension CommandGroup {
    /// Commands on lists.
    static let list = CommandGroup("list", category: .list, commands: entries)
}

private let entries: [Command] = [
    Command(.lpush, "Adds elements at the front."),
    Command(.rpush, "Adds elements at the end."),
    Command(.lpushx, "Adds elements at the front if the list exists."),
    Command(.rpushx, "Adds elements at the end if the list exists."),
    Command(.lpop, "Removes and returns the first elements."),
    Command(.rpop, "Removes and returns the last elements."),
    Command(.lmpop, "Pops elements from the first of several lists that exists."),
    Command(.llen, "Counts the elements."),
    Command(.lrange, "Reads a range of elements."),
    Command(.lindex, "Reads the element at an index."),
    Command(.lset, "Replaces the element at an index."),
    Command(.lrem, "Removes elements that equal a value."),
    Command(.ltrim, "Keeps only a range of elements."),
    Command(.lpos, "Finds the indices of a value."),
    Command(.linsert, "Inserts an element next to another."),
    Command(.lmove, "Moves an element from one list to another."),
    Command(.rpoplpush, "Moves the last element of a list to the front of another."),
]
