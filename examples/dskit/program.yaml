# go install -C examples/dskit
# swimnomad run SCENARIO --on hosts --program examples/dskit/program.yaml --allow-commands
#
# dskit adds a random suffix to the node name at each start, so members are identified by address.
command:
  - dskit-node
  - -addr={address}
  - -memberlist.nodename={name}
  - -ingester.lifecycler.ID={name}
  - -memberlist.join={seed}
members: {url: "http://{address}:3100/members", name: address}
