"""Turn files, directories and archives into `Logs`; see `reader`."""
