module github.com/stint/stint/sdk/go

go 1.26

require (
	github.com/BurntSushi/toml v1.6.0
	google.golang.org/genproto/googleapis/rpc v0.0.0-20261221170044-6871568f69e5
	google.golang.org/grpc v1.86.0
	google.golang.org/protobuf v1.36.12
)
