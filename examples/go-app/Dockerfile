FROM scratch
COPY orders /orders
USER 1000
ENTRYPOINT ["/orders"]
