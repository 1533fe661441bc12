# The swimnomad agent, with tools to inspect its network and inject faults (ip, ss, tc, nft).
# The base can be any Debian image with Python 3.15 or newer, and a GCC that supports C23.
ARG PYTHON_IMAGE=python:3.15-slim-trixie

# The image that downloads and builds the packages. Override it if your network needs its own
# certificates or pip settings; only the installed packages are copied from it.
ARG BUILD_IMAGE=${PYTHON_IMAGE}

FROM ${BUILD_IMAGE} AS build
# The lock file in requirements/. `runtime` adds Numba, which compiles the model and takes 200 MB.
# `cluster` also adds Dask, for deploy/dask.
ARG LOCK=agent
WORKDIR /src
# The C extensions need Python's headers, which Debian packages separately.
RUN apt-get update \
 && apt-get install --yes --no-install-recommends gcc libc6-dev \
      $(test "$(command -v python3)" != /usr/bin/python3 || echo python3-dev)
COPY requirements/build.txt requirements/${LOCK}.txt requirements/
RUN python3 -m venv --without-pip /opt/build && python3 -m venv --without-pip /opt/swimnomad \
 && pip --python /opt/build/bin/python install --no-cache-dir --only-binary :all: --require-hashes -r requirements/build.txt \
 && pip --python /opt/swimnomad/bin/python install --no-cache-dir --only-binary :all: --require-hashes -r requirements/${LOCK}.txt
COPY pyproject.toml README.md LICENSE ./
COPY swimnomad swimnomad
COPY scenarios scenarios
COPY scripts/build_hook.py scripts/compile_core.py scripts/
COPY docs/scenario.schema.json docs/
RUN /opt/build/bin/hatchling build -t wheel -d /tmp/wheels \
 && pip --python /opt/swimnomad/bin/python install --no-cache-dir --no-deps --no-index /tmp/wheels/*-abi3-*.whl

FROM ${PYTHON_IMAGE}
RUN apt-get update \
 && apt-get install --yes --no-install-recommends iproute2 nftables tini \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt /var/log/apt /var/log/dpkg.log \
 && groupadd --gid 4646 swimnomad \
 && useradd --uid 4646 --gid 4646 --home-dir /var/lib/swimnomad --create-home swimnomad
COPY containers/agent.hcl /etc/swimnomad/
COPY containers/agent_http.py /usr/local/lib/swimnomad/
COPY containers/compose-entrypoint containers/compose-ready containers/healthy /usr/local/bin/
COPY --from=build /opt/swimnomad /opt/swimnomad
ENV PATH=/opt/swimnomad/bin:$PATH
# Numeric, so that Kubernetes can verify runAsNonRoot.
USER 4646:4646
WORKDIR /var/lib/swimnomad
VOLUME /var/lib/swimnomad
EXPOSE 4646/tcp 4647/tcp 4648/tcp 4648/udp
# This expects the API at 127.0.0.1:4646, and any `tls` block in /etc/swimnomad.
HEALTHCHECK --interval=3s --timeout=5s --start-period=30s CMD ["python3", "-IS", "/usr/local/bin/healthy"]
# tini forwards signals and reaps orphaned processes.
ENTRYPOINT ["tini", "--", "swimnomad"]
CMD ["agent", "--config", "/etc/swimnomad", "--server", "--bootstrap-expect", "1"]
