"""Real memberlist and Serf in virtual time, as an oracle for the simulator."""
