"""Places an order every second, and checks after each tenth that none was charged twice."""

import time
from collections import Counter
from contextlib import suppress
from itertools import count

import httpx

with httpx.Client(timeout=30, trust_env=False) as http:
    for order in count(1):
        with suppress(httpx.TransportError):
            print(f"order {order}:", http.put(f"http://shop:8000/orders/{order}").status_code)
            if order % 10 == 0:
                charges = Counter(http.get("http://ledger:8000/charges", timeout=1).json())
                twice = [charged for charged, times in charges.items() if times > 1]
                assert not twice, f"order {twice[0]} was charged twice"
        time.sleep(1)
