module goserver

go 1.27
