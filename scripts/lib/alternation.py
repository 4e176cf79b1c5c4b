"""Measure two sides in turn, so that a machine whose speed drifts affects both alike."""


def alternate(rounds, *sides):
    """Calls each side once per round, and returns the list of results for each side.

    The order is reversed in every other round, so that no side always runs on the warmer machine.
    """
    results = [[] for _ in sides]
    pairs = list(zip(results, sides))
    for number in range(rounds):
        for found, side in pairs if number % 2 == 0 else reversed(pairs):
            found.append(side())
    return results
