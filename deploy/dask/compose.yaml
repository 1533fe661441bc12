# A Dask cluster on this machine: a scheduler, and one worker process for each core.
#
#   docker compose -f deploy/dask/compose.yaml up -d --wait
#   swimnomad run kill-one --seeds 1..10000 --cluster tcp://127.0.0.1:8786

x-dask: &dask
  image: ${SWIMNOMAD_DASK_IMAGE:-swimnomad-dask}
  entrypoint: [tini, --, dask]

services:
  scheduler:
    <<: *dask
    build:
      context: ../..
      args: {LOCK: cluster}
    command: [scheduler, --port, "8786", --no-dashboard]
    # Anyone who reaches this port can run any program in these containers.
    ports: ["127.0.0.1:8786:8786"]
    healthcheck:
      test: [CMD, python3, -c, "import socket; socket.create_connection(('127.0.0.1', 8786), 3)"]
      interval: 3s
      start_period: 30s
  worker:
    <<: *dask
    pull_policy: never # the scheduler builds or pulls the image
    command: [worker, "tcp://scheduler:8786", --nworkers=-1, --nthreads, "1", --no-dashboard, --local-directory, /tmp]
    depends_on: [scheduler]
    restart: on-failure
    healthcheck: {disable: true}
