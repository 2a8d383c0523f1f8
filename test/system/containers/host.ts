/**
 * A throw-away machine with a container engine, and with an agent, the sync and Traefik as units. Its only image, `web`,
 * responds with its hostname. It exits with 0 on SIGTERM and with 3 on SIGUSR1, and is unhealthy while /sick exists.
 */
import { spawnSync } from 'node:child_process'
import { CONSUL, ROOT } from '../../support/process.ts'
import { installed, needs } from '../../support/programs.ts'
import { bootDocker, dockerUnavailable } from '../packages/docker-machine.ts'
import { bootSystemd, type SystemdMachine, systemdUnavailable } from '../packages/systemd-machine.ts'

export type EngineName = 'docker' | 'podman'

export const ADDRESS = '10.0.0.11'
const BUSYBOX = installed('busybox', 'bin/busybox')
const TRAEFIK = installed('traefik', 'bin/traefik')

const SERVE = `#!/bin/sh
mkdir -p /www && hostname >/www/index.html && rm -f /sick
trap 'exit 0' TERM
trap 'exit 3' USR1
httpd -f -p "\${1:-80}" -h /www &
wait`

const START_PODMAN = `
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,rw /proc/sys/net
mount --mkdir -t tmpfs none /var/lib/containers
cat >/etc/containers/containers.conf <<END
[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
# The machine has no controllers.
pids_limit = 0
[engine]
cgroup_manager = "cgroupfs"
END
systemctl start podman.socket`

/**
 * With netavark 1.4, the bridge takes the MAC address of one of its containers. When that one stops, the others are
 * really unreachable for half a minute.
 */
const PIN_PODMAN_BRIDGE = `
podman run --detach --name=anchor web
ip link set "$(podman network inspect --format='{{.NetworkInterface}}' podman)" address 02:00:00:00:00:01`

/** Containers outlast a restart of the engine. */
const KEEP_DOCKER_CONTAINERS = `
sed -i 's/^{/{"live-restore":true,/' /etc/docker/daemon.json
systemctl restart docker`

export function hostUnavailable(engine: EngineName): string | false {
  const lacksPodman = spawnSync('podman', ['--version']).status !== 0 && 'needs podman'
  const lacksEngine = engine === 'docker' ? dockerUnavailable() : systemdUnavailable() || lacksPodman
  return lacksEngine || (!BUSYBOX && needs('busybox')) || (!TRAEFIK && needs('traefik'))
}

const unit = (command: string) =>
  `[Unit]\nStartLimitIntervalSec=0\n[Service]\nEnvironment=HOME=/root\nExecStart=${command}\n`

/** @param consul the agent's program */
export async function bootHost(engine: EngineName, consul = CONSUL): Promise<SystemdMachine> {
  const shared = [ROOT, installed('busybox')!, installed('traefik')!]
  const machine = engine === 'docker' ? await bootDocker(shared) : await bootSystemd(shared)
  try {
    await machine.sh(`ip link add eth0 type bridge; ip addr add ${ADDRESS}/24 dev eth0; ip link set eth0 up`)
    await machine.sh(engine === 'docker' ? KEEP_DOCKER_CONTAINERS : START_PODMAN)
    await machine.write('/image/serve', SERVE, '755')
    await machine.sh(`cd /image; mkdir bin; cp ${BUSYBOX} bin
      for name in sh httpd hostname mkdir rm test touch; do ln -s busybox bin/$name; done
      tar -c . | ${engine} import --change='CMD ["/serve"]' - web`)
    if (engine === 'podman') await machine.sh(PIN_PODMAN_BRIDGE)
    const units = {
      agent: `${consul} agent -server -bootstrap -data-dir=/data -bind=${ADDRESS} -hcl='performance { raft_multiplier = 1 }'`,
      sync: `${CONSUL} containers sync`,
      traefik: `${TRAEFIK} --entryPoints.web.address=:80 --global.checkNewVersion=false --providers.providersThrottleDuration=10ms --providers.consulCatalog.watch=true --providers.consulCatalog.exposedByDefault=false --providers.consulCatalog.refreshInterval=1s`,
    }
    for (const [name, command] of Object.entries(units))
      await machine.write(`/etc/systemd/system/${name}.service`, unit(command))
    await machine.sh('systemctl daemon-reload; systemctl start sync agent traefik')
  } catch (error) {
    await machine.stop()
    throw error
  }
  return machine
}
