# Why do broadcasts starve at 1,000 members? (hashicorp/memberlist#299)
#
# memberlist fills each packet with its own messages first. While 1,000 members join, every member
# queues an alive message about every other, and an update gets only the space that those leave.
description: An update is sent while 1,000 members join.
cluster: {product: memberlist, nodes: 1000}
steps:
  - {at: 10s, broadcast: {size: 100B, target: node-500}}
expect:
  - {delivered: 100%, within: 10s}
