"""An application's updates: the step `broadcast`, and the checks of their delivery."""
