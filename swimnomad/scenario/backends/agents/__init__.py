"""Runs scenarios on real agents, which are controlled and observed over HTTP.

Start with `backend.py`. `processes.py` is the `live` backend; `hosts` and `compose` build on this
package.
"""
