"""A cluster to play with in the browser: `swimnomad lab`."""
