"""Reading of the products' own configuration files and command lines."""
