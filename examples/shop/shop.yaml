# swimnomad run shop.yaml --allow-commands      # passes, because there is no fault
# swimnomad explore shop.yaml --allow-commands  # finds the faults that charge an order twice
description: A shop, its ledger, and a customer who checks the charges.
cluster:
  nodes: [shop, ledger, customer]
  program:
    command: [uvicorn, "shop:app", "--host={address}"]
    env:
      ROLE: "{name}"
      LEDGER_URL: http://ledger:8000
      DB_PATH: "{data}/shop.db"
      REMEMBER_IN: memory  # `database` fixes the bug
  programs:
    customer: {command: [python, customer.py, "5"], test: true}
  kind: {customer: [customer]}
expect:
  - {finished: customer, within: 2m}
