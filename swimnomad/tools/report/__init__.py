"""What a run was like: its record, and the pages that show it."""
