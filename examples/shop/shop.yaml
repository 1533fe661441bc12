# swimnomad run shop.yaml --allow-commands             # simulated; fails
# swimnomad run shop.yaml --allow-commands --on hosts  # the same on Linux
description: The ledger's reply is lost, and it restarts before the shop retries.
cluster:
  nodes: [shop, ledger, customer]
  program:
    command: [uvicorn, "shop:app", "--host={address}"]
    env: {ROLE: "{name}", LEDGER_URL: "http://ledger:8000", DB_PATH: "{data}/shop.db"}
  programs:
    customer: {command: [python, customer.py]}
  kind: {customer: [customer]}
steps:
  - {at: 3s, partition: {side: ledger, one-way: true}}
  - {after: 2s, restart: ledger}
  - heal:
duration: 30s
