module swimnomad/tests/config/sockaddr/recorder

go 1.19

require github.com/hashicorp/go-sockaddr v1.0.2

require github.com/hashicorp/errwrap v1.0.0 // indirect
