"""`swimnomad tune`: search for the gossip settings that best meet a user's targets.

Start with `search.py`. `trials.py` builds the scenarios that evaluate a candidate, `choices.py`
ranks the candidates, and `advice.py` turns the ranking into a recommendation.
"""
