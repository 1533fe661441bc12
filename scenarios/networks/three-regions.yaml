# Three regions of AWS: Virginia, Ireland and Tokyo, each with a third of the nodes.
#
# The delays are half of the mean round-trip times (81, 145 and 212 ms) listed at
# acomputerscientistlearnsaws.blogspot.com/2017/04/aws-regions.html. Jitter and loss are
# assumptions.
latency: {uniform: [0.1ms, 1ms]}
sites: {virginia: 1, ireland: 1, tokyo: 1}
links:
  - {between: [virginia, ireland], latency: {normal: [40ms, 1ms]}, loss: 0.1%, burst: 3}
  - {between: [virginia, tokyo], latency: {normal: [73ms, 2ms]}, loss: 0.1%, burst: 3}
  - {between: [ireland, tokyo], latency: {normal: [106ms, 3ms]}, loss: 0.1%, burst: 3}
