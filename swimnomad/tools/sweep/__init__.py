"""Many simulated runs over a grid of settings, and what they say side by side."""
