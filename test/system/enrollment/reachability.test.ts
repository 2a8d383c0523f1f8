/** `join` tests the addresses that the servers advertise. test/system/packages/docker.test.ts does so across hosts. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { EnrolledCluster, type Machine } from '../../support/enrolled.ts'
import { runCommand } from '../../support/process.ts'

const OPTIONS = { timeout: 600_000 }
/** The servers listen only on 127.0.0.1. */
const ELSEWHERE = '127.0.0.9'

function newCluster(t: TestContext): EnrolledCluster {
  const cluster = new EnrolledCluster()
  t.after(() => cluster.stop())
  return cluster
}

async function restart(server: Machine, hcl: string): Promise<void> {
  await server.kill()
  server.write('moved.hcl', hcl)
  await server.launch().printed(/New leader elected/)
}

function joinWith(machine: Machine, token: string, server: Machine, ...flags: string[]) {
  const args = ['cluster', 'join', `-config-dir=${machine.configDir}`, ...flags, server.rpcAddress]
  return runCommand(args, { env: { CONSUL_JOIN_TOKEN: token } })
}

async function isRefused(machine: Machine, token: string, server: Machine, reason: RegExp): Promise<void> {
  const { code, stdout, stderr } = await machine.join(token, server)
  assert.deepEqual({ code, stdout }, { code: 1, stdout: '' })
  assert.match(stderr, reason)
  assert.equal(existsSync(join(machine.configDir, 'cluster.hcl')), false)
}

test('a server that advertises an address where it is not', OPTIONS, async (t) => {
  const cluster = newCluster(t)
  const server = await cluster.init()
  const [machine, token] = [await cluster.machine('web-1'), await cluster.joinToken()]
  await restart(server, `advertise_addr = "${ELSEWHERE}"`)

  await t.test('is refused before the token is used', async () => {
    const { server: rpc, serf_lan: gossip } = server.ports
    const reason = `${ELSEWHERE}:${rpc} for RPC \\(connection refused\\) and ${ELSEWHERE}:${gossip} for gossip`
    await isRefused(machine, token, server, new RegExp(reason))
    assert.equal((await cluster.api().enrollment.tokens())[0]!.Uses, 0)
  })

  await t.test('is refused by the first server of another datacenter', async () => {
    const far = await cluster.joinToken({ Role: 'server', Datacenter: 'dc2' })
    const reason = new RegExp(`${ELSEWHERE}:${server.ports.serf_wan} for gossip.* -advertise-wan=`)
    await isRefused(await cluster.machine('far'), far, server, reason)
  })

  await t.test('does not stop files for another network or machine', async () => {
    const [skipping, absent] = [await cluster.machine('skipping'), await cluster.machine('absent')]
    absent.write('local.hcl', absent.read('local.hcl').replace('127.0.0.1', '192.0.2.1'))
    const skipped = await joinWith(skipping, await cluster.joinToken(), server, '-skip-network-check')
    const prepared = await joinWith(absent, await cluster.joinToken(), server)
    for (const { stdout } of [skipped, prepared]) assert.match(stdout, /Set up as the client .* has not been checked/)
    assert.match(prepared.stderr, /Warning: this machine does not have the address 192\.0\.2\.1/)
  })

  await t.test('admits the machine with the same token once it is corrected', async () => {
    await restart(server, '')
    const { stdout, stderr } = await joinWith(machine, token, server, '-advertise=127.0.0.1')
    assert.match(stdout, /Joined as the client web-1/, stderr)
    assert.match(machine.read('cluster.hcl'), /^advertise_addr += "127\.0\.0\.1"$/m)
  })
})

test('a server that is down causes only a warning', OPTIONS, async (t) => {
  const cluster = newCluster(t)
  const server = await cluster.init()
  const [second] = [await cluster.add('server-2', 'server'), await cluster.add('server-3', 'server')]
  await cluster.voters(3)
  await second.kill()
  const { stdout, stderr } = await (await cluster.machine('web-1')).join(await cluster.joinToken(), server)
  assert.match(stderr, /^==> Warning: server-2 advertises .* If that server runs, /)
  assert.match(stdout, /Joined as the client web-1/)
})
