"""Address templates such as `{{ GetPrivateIP }}`, compatible with HashiCorp's go-sockaddr.

Start with `evaluate.py`. `lexer.py` and `parser.py` implement Go's template syntax, and
`functions.py` lists the available functions.
"""
