"""Drills, which inject one fault at a time and measure what each one costs."""
