/** What operators add to Consul's unit. A variation is applied to a layout, alone or with those of other kinds. */
import { seededRandom } from '../../../../src/base/random.ts'
import type { Layout } from '../layouts/index.ts'

export interface Variation {
  name: string
  /** Lines of a drop-in of the agent's unit. */
  dropIn?(layout: Layout): string
  /** Runs as root, before the unit is restarted. */
  setUp?(layout: Layout): string
  /** Services by name, which are started after that. */
  units?(unit: string): Record<string, string>
  /** Runs once all units have started. */
  afterStart?: string
  /** The agent runs in this instance of a template. */
  unit?: string
  /** Proconsul cannot start with it on that layout, so Consul must serve in the end. */
  keepsConsul?(layout: Layout): boolean
}

const agentArgs = ({ configDir, dataDir }: Layout) => `agent -config-dir=${configDir} -data-dir=${dataDir}`
const script = (path: string, body: string) => `cat >${path} <<'END'\n#!/bin/sh\n${body}\nEND\nchmod 755 ${path}`
/** Exits as soon as the agent is gone. */
const WATCH = "ExecStart=/bin/sh -c 'while curl -so /dev/null 127.0.0.1:8500; do sleep 0.05; done; exit 1'"

export const VARIATIONS = {
  commands: [
    {
      name: 'setcap before the start',
      dropIn: ({ executable }) => `ExecStartPre=+/usr/sbin/setcap cap_net_bind_service=+ep ${executable}`,
      // Elsewhere the executable becomes a link, which setcap refuses.
      keepsConsul: ({ executable }) => executable !== '/usr/bin/consul',
    },
    {
      name: 'a check of the version before the start',
      dropIn: ({ executable }) => `ExecStartPre=/bin/sh -c '! ${executable} version | /usr/bin/grep Proconsul'`,
      keepsConsul: () => true,
    },
    {
      name: 'a validation before the start',
      dropIn: ({ executable }) => `ExecStartPre=-${executable} validate -quiet /etc/consul.d`,
    },
  ],
  environments: [
    { name: 'a PATH that systemd does not expand', dropIn: () => 'Environment=PATH=$PATH:/usr/local/bin' },
    {
      name: "an environment file of root's",
      setUp: () => `install -m 600 /dev/null /etc/default/mine; echo 'NOTE="100% $x"' >/etc/default/mine`,
      dropIn: () => 'EnvironmentFile=/etc/default/mine',
    },
  ],
  wrappers: [
    {
      name: 'a wrapper that passes its arguments on',
      setUp: ({ executable }) => script('/srv/start', `exec ${executable} "$@"`),
      dropIn: (layout) => `ExecStart=\nExecStart=/srv/start ${agentArgs(layout)}`,
    },
    {
      name: 'a wrapper that adds the flags',
      setUp: (layout) => script('/srv/start', `exec ${layout.executable} ${agentArgs(layout)}`),
      dropIn: () => 'ExecStart=\nExecStart=/srv/start agent',
    },
    {
      name: 'a wrapper that starts as root',
      setUp: (layout) => {
        const drop = `/usr/bin/setpriv --reuid=${layout.user} --regid=${layout.group} --init-groups`
        return script('/srv/start', `cd ${layout.dataDir}; exec ${drop} ${layout.executable} ${agentArgs(layout)}`)
      },
      dropIn: () => 'User=root\nExecStart=\nExecStart=/srv/start',
    },
    {
      name: "a wrapper that only root reads, and a state directory of root's",
      setUp: ({ user, group, executable }) => {
        const drop = `/usr/bin/setpriv --reuid=${user} --regid=${group} --init-groups`
        // A change of the owner shows in the file's change time, also after systemd has reversed it.
        const isUntouched = '[ -z "$(find /var/lib/of-root/file -newercc /srv/stamp)" ] || exit 1'
        return `${script('/srv/start', `${isUntouched}\nexec ${drop} ${executable} "$@"`)}; chmod 700 /srv/start
          mkdir /var/lib/of-root; touch /var/lib/of-root/file /srv/stamp`
      },
      dropIn: (layout) =>
        `User=root\nGroup=root\nStateDirectory=of-root\nExecStart=\nExecStart=/srv/start ${agentArgs(layout)}`,
    },
  ],
  sandboxes: [
    {
      name: 'a read-only system',
      dropIn: ({ dataDir }) => `ProtectSystem=strict\nReadWritePaths=${dataDir}\nNoNewPrivileges=yes`,
    },
    {
      name: 'a configuration that only a supplementary group reads',
      setUp: ({ configFile }) => `groupadd secrets; chown root:secrets ${configFile}; chmod 640 ${configFile}
        usermod --append --groups secrets consul || true`,
    },
  ],
  templates: [
    {
      name: 'a template unit',
      unit: 'consul@dc1.service',
      setUp: ({ unitFile }) => `systemctl disable --now consul; cp ${unitFile} /etc/systemd/system/consul@.service`,
    },
  ],
  dependents: [
    {
      name: 'units that exit with the agent',
      units: (unit) => ({
        requiring: `[Unit]\nRequires=${unit}\nAfter=${unit}\n[Service]\n${WATCH}\nRestart=always`,
        unrelated: `[Service]\n${WATCH}`,
      }),
    },
    {
      name: 'a bound unit, and a wanted one that is stopped',
      units: (unit) => ({
        bound: `[Unit]\nBindsTo=${unit}\nAfter=${unit}\n[Service]\nExecStart=/bin/sleep 1d`,
        wanted: '[Service]\nExecStart=/bin/sleep 1d',
      }),
      dropIn: () => '[Unit]\nWants=wanted.service',
      afterStart: 'systemctl stop wanted',
    },
  ],
} satisfies Record<string, Variation[]>

/** Draws a layout, a role, and at most one variation of each kind. */
export function drawCase(seed: number, layouts: readonly Layout[]) {
  const random = seededRandom(seed)
  const pick = <T>(list: readonly T[]) => list[random.int(list.length)]
  const kinds: Variation[][] = Object.values(VARIATIONS)
  return {
    layout: pick(layouts),
    isServer: random.int(4) > 0,
    variations: kinds.flatMap((kind) => pick([...kind, undefined]) ?? []),
  }
}
