# go build -C examples/memberlist -o node
# swimnomad run kill-one --on hosts --program examples/memberlist/program.yaml --allow-commands
#
# There is no `members` key, because swimnomad can ask memberlist itself for the member list.
command: [./node, "-name={name}", "-bind={address}", "-join={seeds}"]
