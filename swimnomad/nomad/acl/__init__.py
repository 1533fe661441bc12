"""ACL policies, and the permissions that a token grants.

Start with `policies.py`.
"""
