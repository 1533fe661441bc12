"""What scenarios can have besides nodes, links, time and member lists.

Each directory is one feature. `swimnomad/scenario/spec/features.py` lists them, and says how they
plug into the engine.
"""
