# The static storectl and nothing else. Run scripts/release first: it builds the binary.
FROM scratch
ARG TARGETARCH
COPY dist/linux_${TARGETARCH:-amd64}/storectl LICENSE /
# The name server and the broker.
EXPOSE 9876 10911
ENTRYPOINT ["/storectl"]
