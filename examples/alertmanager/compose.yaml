# Three Alertmanagers, on a network with no route out and no published port.
#
#   docker compose up -d
#   swimnomad run drill --attach .

x-alertmanager: &alertmanager
  image: ${ALERTMANAGER_IMAGE:-prom/alertmanager:v0.25.0}
  command: >
    --config.file=/etc/alertmanager/alertmanager.yml --storage.path=/alertmanager
    --cluster.peer=am-1:9094 --cluster.peer=am-2:9094 --cluster.peer=am-3:9094

services:
  am-1: *alertmanager
  am-2: *alertmanager
  am-3: *alertmanager

networks:
  default: {internal: true}
