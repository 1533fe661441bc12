# A service mesh whose proxies let nothing through for some seconds, all at once.
#
# Described in istio#60955 and dskit#1034: while endpoints change, the proxies accept connections
# that they cannot complete, so direct probes, indirect probes and the TCP fallback fail together.
# The duration and frequency of the stalls are assumptions.
latency: {uniform: [0.2ms, 2ms]}
loss: 0.01%
stalls: {every: 10m, for: {lognormal: [5s, 0.4]}}
