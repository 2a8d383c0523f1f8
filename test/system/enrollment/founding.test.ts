/** Backups of the first server's configuration found no second cluster, and recover a lost one. */
import assert from 'node:assert/strict'
import { appendFileSync, cpSync, existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { EnrolledCluster, type Machine } from '../../support/enrolled.ts'
import { runCommand } from '../../support/process.ts'

async function rebuild(machine: Machine, backup: string): Promise<void> {
  await machine.kill()
  for (const path of [machine.configDir, machine.dataDir]) rmSync(path, { recursive: true })
  cpSync(backup, machine.configDir, { recursive: true, preserveTimestamps: true })
}

test('a first server that is rebuilt from a backup', { timeout: 600_000 }, async (t) => {
  const cluster = new EnrolledCluster('performance { raft_multiplier = 2 }')
  t.after(() => cluster.stop())
  const [unstarted, started] = [join(cluster.root, 'unstarted'), join(cluster.root, 'started')]
  const snapshot = join(cluster.root, 'backup.snap')
  const first = await cluster.machine('server-1')
  assert.equal((await runCommand(['cluster', 'init', `-config-dir=${first.configDir}`])).code, 0)
  cluster.token = first.read('cluster/management.token').trim()
  cpSync(first.configDir, unstarted, { recursive: true })
  await first.start()
  await cluster.registered(first)
  cpSync(first.configDir, started, { recursive: true })
  const [second, third] = [await cluster.add('server-2', 'server'), await cluster.add('server-3', 'server')]
  const client = await cluster.add('web-1', 'client')
  await cluster.voters(3)
  await cluster.http(client, 'PUT', '/v1/kv/kept', 'x')
  assert.equal((await cluster.command(client, 'snapshot', 'save', snapshot)).code, 0)
  const hasKey = (at: Machine) =>
    cluster.until(`the key at ${at.name}`, async () => (await cluster.http(at, 'GET', '/v1/kv/kept')).status === 200)

  await t.test('waits, and rejoins the living cluster', async () => {
    await first.kill()
    await cluster.until('its removal', async () => (await cluster.api(second).operator.raftServers()).length === 2)
    for (const backup of [started, unstarted]) {
      await rebuild(first, backup)
      await first.launch().printed(/not starting a cluster.*-retry-join.*Consul agent running!/s)
    }
    await first.kill()
    first.write('join.hcl', `retry_join = ["127.0.0.1:${second.ports.serf_lan}"]`)
    await first.start()
    await hasKey(first)
    await cluster.voters(3)
  })

  await t.test('does not start with a damaged seed', async () => {
    await Promise.all([second.kill(), third.kill(), rebuild(first, unstarted)])
    assert.equal((await runCommand(['snapshot', 'restore', `-data-dir=${first.dataDir}`, snapshot])).code, 0)
    appendFileSync(join(first.dataDir, 'raft/snapshots/0-0-0/state.bin'), 'x')
    assert.equal(await first.launch().exited, 1)
    assert.match(first.process!.output(), /incomplete or damaged/)
  })

  await t.test('recovers the cluster from a snapshot, and admits a new server', async () => {
    await rebuild(first, unstarted)
    assert.equal((await runCommand(['snapshot', 'restore', `-data-dir=${first.dataDir}`, snapshot])).code, 0)
    await first.start()
    await hasKey(client)
    const successor = await cluster.machine(second.name)
    const token = await cluster.joinToken({ Role: 'server', Node: second.name })
    await cluster.until('its join', async () => (await successor.join(token, first)).code === 0)
    await successor.start()
    await cluster.voters(2)
    assert.equal(existsSync(join(first.dataDir, 'raft/snapshots/0-0-0')), false)
  })
})
