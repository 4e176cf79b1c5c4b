"""Present the results of a run as a table and as an HTML page."""
