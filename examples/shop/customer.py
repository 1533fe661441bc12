"""A test program: it places one order a second, and then checks what the ledger has charged."""

import sys
import time
from collections import Counter
from contextlib import suppress

import httpx

ORDERS = int(sys.argv[1])


def read_charges(http: httpx.Client) -> Counter[str]:
    """Try until the ledger replies. If it never does, the `finished` check fails."""
    while True:
        with suppress(httpx.HTTPError):
            return Counter(http.get("http://ledger:8000/charges").raise_for_status().json())
        time.sleep(1)


with httpx.Client(timeout=30, trust_env=False) as http:
    confirmed = []
    for order in map(str, range(1, ORDERS + 1)):
        with suppress(httpx.HTTPError):  # During a fault, an order may fail.
            http.put(f"http://shop:8000/orders/{order}").raise_for_status()
            confirmed.append(order)
            print(f"order {order} is confirmed")
        time.sleep(1)

    charges = read_charges(http)
    for order, times in charges.items():
        assert times == 1, f"order {order} was charged {times} times"
    for order in confirmed:
        assert order in charges, f"order {order} was confirmed, but not charged"
    # The shop must work again once the ledger does.
    while True:
        with suppress(httpx.HTTPError):
            http.put("http://shop:8000/orders/last").raise_for_status()
            break
        time.sleep(1)
