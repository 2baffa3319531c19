# The static storectl and nothing else. Run scripts/release first: it builds the binary.
#
# In a container, a broker listens beyond loopback, so it needs access rules:
#
#   docker run -v shop:/data -v ./rules:/etc/rules -p 10911:10911 storectl broker --store /data/store \
#     --bind 0.0.0.0 --advertise HOST --namesrv NAMES:9876 --set aclFile=/etc/rules/plain_acl.yml
#
# --set aclEnable=false instead serves everybody who can connect. docs/operate/access.md describes the rules.
FROM scratch
ARG TARGETARCH
COPY dist/linux_${TARGETARCH:-amd64}/storectl LICENSE /
# The name server, the broker, and its gRPC port.
EXPOSE 9876 10911 8081
ENTRYPOINT ["/storectl"]
