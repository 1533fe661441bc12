"""The program's version. Import it from here: the package's root depends on every layer."""

__version__ = "0.11.0"
