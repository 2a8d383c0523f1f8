/** The files of `consul cluster join` start Consul 1.16.4, once the file with Proconsul's own keys is removed. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { EnrolledCluster } from '../../support/enrolled.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'

test('Consul runs as a server and a client agent with the files of a join', {
  skip: NO_CONSUL_1_16,
  timeout: 600_000,
}, async (t) => {
  const cluster = new EnrolledCluster()
  t.after(() => cluster.stop())
  const first = await cluster.init()
  // Consul must accept the chain that a rotation adds to the servers' certificates.
  assert.equal((await cluster.command(first, 'cluster', 'rotate', '-ca')).code, 0)
  for (const Role of ['server', 'client'] as const) {
    const machine = await cluster.machine(`consul-${Role}`)
    if (Role === 'client') machine.write('own.hcl', `ports { server = ${first.ports.server} }`)
    assert.equal((await machine.join(await cluster.joinToken({ Role }), first)).code, 0)
    rmSync(join(machine.configDir, 'cluster-proconsul.hcl'))
    machine.launch(process.env.REAL_CONSUL_1_16)
    await cluster.registered(machine)
    assert.equal((await cluster.http(machine, 'PUT', '/v1/kv/a', 'b', '')).status, 403)
    assert.equal((await cluster.http(machine, 'PUT', '/v1/kv/a', 'b')).status, 200)
  }
  await cluster.voters(2)
  const { code, stderr } = await cluster.command(first, 'cluster', 'rotate', '-gossip')
  assert.equal(code, 0, stderr)
  for (const machine of cluster.machines) assert.deepEqual(machine.keyring(), first.keyring())
  await cluster.add('web-1', 'client')
})
