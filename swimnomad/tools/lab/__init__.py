"""`swimnomad lab`: an interactive cluster in the browser.

Start with `run.py`. `server.py` is the HTTP API, `session.py` holds the state that all tabs share,
and `stage.py` applies the user's actions to one cluster. The front end is in `page/`.
"""
