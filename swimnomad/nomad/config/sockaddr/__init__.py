"""Templates that find a host's addresses, as HashiCorp's agents take them: `{{ GetPrivateIP }}`."""
