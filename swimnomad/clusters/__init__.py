"""Running clusters: where they are, how to observe them, and faults with their undoing."""
