"""What each node says about itself, and the checks on that. `diagnose` and `probe` share both."""
