"""The user's tools as nodes beside Raft servers, whose Agent API they call over the network."""
