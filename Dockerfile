# The static storectl and nothing else. Run scripts/release first: it builds the binary.
FROM scratch
ARG TARGETARCH
COPY dist/linux_${TARGETARCH:-amd64}/storectl LICENSE /
# The name server, the broker, and its gRPC port.
EXPOSE 9876 10911 8081
ENTRYPOINT ["/storectl"]
