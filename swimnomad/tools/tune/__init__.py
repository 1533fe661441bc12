"""`swimnomad tune`: find the smallest change to a product's settings that meets a user's targets.

Start with `tuning.py`. `candidates.py` picks settings, `search.py` simulates them, and `advice.py`
turns the results into a recommendation.
"""
