/** `consul restart` after an upgrade has replaced an executable that had the capability for port 53. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { CONSUL, ROOT } from '../../support/process.ts'
import { NO_RESTART } from '../../support/restartable.ts'
import { bootSystemd, systemdUnavailable } from '../packages/systemd-machine.ts'

const OPTIONS = {
  skip: NO_RESTART || systemdUnavailable() || (!existsSync('/sbin/setcap') && 'needs setcap'),
  timeout: 600_000,
}
const EXECUTABLE = '/usr/local/bin/agent'
const SETCAP = `setcap cap_net_bind_service=+ep ${EXECUTABLE}`
const UPGRADE = `cp ${EXECUTABLE} /usr/local/bin/new; mv /usr/local/bin/new ${EXECUTABLE}`
const LOOKUP = 'dig +short +tries=1 @127.0.0.1 consul.service.consul | grep 127.0.0.1'
const QUIET = /^The agent has restarted.*$/

/** @param directives for the unit. Without any, the capability is that of the file */
async function startOnPort53(t: TestContext, directives = '') {
  const machine = await bootSystemd([ROOT])
  t.after(machine.stop)
  const { sh, write } = machine
  const configure = (settings: object) => write('/etc/consul.d/z.json', JSON.stringify(settings))
  const config = { server: true, bootstrap: true, bind_addr: '127.0.0.1', ports: { dns: 53, grpc: 502 } }
  await write('/etc/consul.d/a.json', JSON.stringify({ ...config, data_dir: '/var/lib/consul' }))
  await write(EXECUTABLE, readFileSync(process.execPath), '755')
  await write(
    '/etc/systemd/system/consul.service',
    `[Service]
User=nobody
StateDirectory=consul
Environment=PROCONSUL_NODE=${EXECUTABLE}
ExecStart=${CONSUL} agent -config-dir=/etc/consul.d
${directives}`,
  )
  await sh(`${directives === '' ? SETCAP : ''}
    systemctl start consul
    until ${LOOKUP} && curl -s 127.0.0.1:8500/v1/agent/restart | grep '"Problem":""'
    do systemctl is-active consul; sleep 0.2; done`)
  return { ...machine, configure, restart: () => sh(`${CONSUL} restart`) }
}

test('refuses if a port must be bound anew, and warns if it is handed over', OPTIONS, async (t) => {
  const { sh, spawnBeside, configure, restart } = await startOnPort53(t)
  await sh(UPGRADE)
  const changes: [object, string][] = [
    [{ addresses: { dns: '0.0.0.0' } }, '0.0.0.0:53'],
    [{ addresses: { grpc: '0.0.0.0' } }, '0.0.0.0:502'],
    [{ ports: { dns: 54 } }, '127.0.0.1:54'],
  ]
  for (const [settings, address] of changes) {
    await configure(settings)
    await assert.rejects(restart(), ({ stderr }) => stderr.includes(`permission to bind ${address}. Run "${SETCAP}"`))
  }
  await configure({})
  assert.match(await restart(), /Warning: the agent has kept ports 53, 502, .* next boot/)
  await sh(`${LOOKUP}; journalctl --sync; journalctl --unit=consul | grep 'WARN.*kept ports 53'`)

  await sh(SETCAP)
  await configure({ addresses: { dns: '0.0.0.0' } })
  assert.match(await restart(), QUIET)

  await sh(UPGRADE)
  await once(spawnBeside(['sh', '-c', 'echo 100 >/proc/sys/net/ipv4/ip_unprivileged_port_start']), 'exit')
  assert.match(await restart(), /Warning: the agent has kept port 53, but/)
  await sh(LOOKUP)
})

test('an ambient capability survives the upgrade', OPTIONS, async (t) => {
  const { sh, configure, restart } = await startOnPort53(t, 'AmbientCapabilities=CAP_NET_BIND_SERVICE')
  await sh(UPGRADE)
  await configure({ addresses: { dns: '0.0.0.0' } })
  assert.match(await restart(), QUIET)
  await sh(LOOKUP)
})
