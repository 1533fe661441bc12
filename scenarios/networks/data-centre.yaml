# A quiet data centre: fractions of a millisecond, hardly any loss.
#
# These figures are assumptions. Use `swimnomad measure` to measure your own network.
latency: {quantiles: {0%: 0.05ms, 50%: 0.15ms, 90%: 0.4ms, 99%: 1ms, 99.9%: 8ms, 100%: 30ms}}
loss: 0.01%
