"""Services with one bug each, and their test clients. `FIXED=1` selects the fixed variant."""
