/** A machine on which Consul runs in one of the layouts, in a cluster with other Consul servers, and with a workload. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { ROOT } from '../../../support/process.ts'
import { debianPackage } from '../../docs/machines.ts'
import { type Layout, type Settings, startPeers } from '../layouts/index.ts'
import { bootSystemd } from '../systemd-machine.ts'

export type Role = 'server' | 'client agent'

export const LOCAL = 'http://127.0.0.1:8500/v1'
export const PEER = 'http://127.0.0.2:8500/v1'
export const OVERRIDE = '/etc/systemd/system/consul.service.d/override.conf'
export const PACKAGE = '/var/cache/proconsul.deb'
export const INSTALL = `env -C /root DEBIAN_FRONTEND=noninteractive apt-get install --yes --quiet --reinstall ${PACKAGE}`

export const until = (url: string, text: string) => `until curl -s '${url}' | grep -q '${text}'; do sleep 0.1; done`
export const put = (path: string, body: unknown) => `curl -sSf -X PUT -d '${JSON.stringify(body)}' ${LOCAL}/${path}`

let archive: Buffer | undefined

/** @param peerCount by default, a server is one of three, and a client agent has one server */
export async function openScene(
  t: TestContext,
  layout: Layout,
  role: Role,
  { peerCount = role === 'server' ? 2 : 1, settings = {} as Settings } = {},
) {
  const machine = await bootSystemd([ROOT])
  t.after(machine.stop)
  const { sh } = machine
  const isServer = role === 'server'
  const shared = {
    bootstrap_expect: peerCount + Number(isServer),
    performance: { raft_multiplier: 2 },
    autopilot: { server_stabilization_time: '2s' },
  }
  const peers = await startPeers(machine, peerCount, { consul: layout.consul, settings: shared })
  const joins = { retry_join: [peers[0]?.address ?? '127.0.0.1'], retry_interval: '1s' }
  await layout.install(machine, {
    node_name: 'box',
    ...joins,
    ...(isServer && { server: true, ...shared }),
    ...settings,
  })
  archive ??= debianPackage()
  await machine.write(PACKAGE, archive)
  await sh(until(`${LOCAL}/status/leader`, '8300'))
  let writes = 0

  /** Runs a script that may fail. */
  async function run(script: string): Promise<{ status: number; output: string }> {
    const output = await sh(`set +e; ${script}\necho "status $?"`)
    return { status: Number(/status (\d+)$/.exec(output)![1]), output }
  }
  async function succeeds(script: string): Promise<string> {
    const { status, output } = await run(script)
    assert.equal(status, 0, output)
    return output
  }
  /** Waits until the agent responds. */
  async function product(): Promise<'consul' | 'proconsul'> {
    const self = await sh(`until curl -sf ${LOCAL}/agent/self; do sleep 0.1; done`)
    return JSON.parse(self).Stats.build.proconsul === undefined ? 'consul' : 'proconsul'
  }
  /** Asserts that the agent is that product, has all that was written so far, and takes further writes. */
  async function serves(expected: 'consul' | 'proconsul'): Promise<void> {
    assert.equal(await product(), expected)
    const name = `write-${++writes}`
    await sh(`until ${put(`kv/${name}`, 1)}; do sleep 0.2; done; ${put('agent/service/register', { Name: name })}
      ${until(`${LOCAL}/kv/${name}?stale`, name)}`)
    const names = Array.from({ length: writes }, (_, at) => `write-${at + 1}`).sort()
    assert.deepEqual(JSON.parse(await sh(`curl -sSf '${LOCAL}/kv/write-?keys&stale'`)), names)
    assert.deepEqual(Object.keys(JSON.parse(await sh(`curl -sSf ${LOCAL}/agent/services`))).sort(), names)
  }
  const pid = (unit = layout.unit) => sh(`systemctl show --value --property=MainPID ${unit}`)
  /** The files that a take-over may change, except for data. */
  const files = () =>
    sh(`find /etc/systemd/system /etc/default /run/systemd/system /usr/local/bin /usr/bin/consul* /var/lib/proconsul \
      '!' -type d -printf '%p %i %T@\\n' -o -print 2>/dev/null | sort`)

  return { machine, sh, peers, run, succeeds, product, serves, pid, files }
}

export type Scene = Awaited<ReturnType<typeof openScene>>
