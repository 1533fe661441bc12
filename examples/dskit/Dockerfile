FROM scratch
COPY dskit-node /
ENTRYPOINT ["/dskit-node"]
