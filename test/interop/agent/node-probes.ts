/** The program of node-probes.test.ts. It runs in a namespace with loopback only. Its argument is consul-esm's path. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from '../../../src/api/index.ts'
import { msOf } from '../../../src/model/time.ts'
import { unmarshalTime } from '../../../src/model/time-binary.ts'
import { isolatedMachine } from '../../support/icmp.ts'
import { MANAGEMENT, secured } from '../../support/secured.ts'

const HOUR_MS = 3_600_000
const cluster = secured()
let esm: ChildProcess | undefined
try {
  isolatedMachine.permitPingSockets()
  const settings = { proconsul: { external_checks: { allowed_networks: ['127.0.0.1/32'], node_probe_interval: '1s' } } }
  const { ports } = await cluster.start({ kind: 'ours', name: 's1', server: true, settings })
  const http_addr = `127.0.0.1:${ports.http}`
  const { catalog, health, kv, operator } = connect({ address: `http://${http_addr}`, token: MANAGEMENT })
  await cluster.until('a leader', async () => (await catalog.node('s1')).value !== null)
  const file = join(cluster.folder, 'esm.json')
  writeFileSync(file, JSON.stringify({ http_addr, token: MANAGEMENT, node_probe_interval: '1s' }))
  esm = spawn(process.argv[2]!, [`-config-file=${file}`], { stdio: 'inherit' })
  await cluster.until('the checker stands down', async () => (await operator.agentless()).Checkers[0]!.StandingDown)

  const NodeMeta = { 'external-node': 'true', 'external-probe': 'true' }
  const register = (Node: string) => catalog.register({ Node, Address: '127.0.0.1', NodeMeta })
  const keyOf = async (node: string) => (await kv.get(`consul-esm/probes/${node}`)).value
  async function checkOf(node: string, status: string) {
    await cluster.until(`${node} is ${status}`, async () => (await health.node(node)).value[0]?.Status === status)
    return { ...(await health.node(node)).value[0], Node: '', CreateIndex: 0, ModifyIndex: 0 }
  }

  await register('theirs')
  const passing = await checkOf('theirs', 'passing')
  isolatedMachine.ignoreEchoes(true)
  const critical = await checkOf('theirs', 'critical')
  const left = (await keyOf('theirs'))!
  esm.kill('SIGINT')
  await once(esm, 'exit')

  await register('ours')
  assert.deepEqual(await checkOf('ours', 'critical'), critical)
  const [theirs, ours] = [left.Value!, (await keyOf('ours'))!.Value!]
  assert.deepEqual([ours.length, ours[0], ours.subarray(13)], [theirs.length, theirs[0], theirs.subarray(13)])
  const failedAt = msOf(unmarshalTime(theirs)!)
  assert.ok(Math.abs(Date.now() - failedAt) < HOUR_MS)
  await cluster.until("consul-esm's time counts", async () => {
    const { DeregisterAt } = (await catalog.monitors({ node: 'theirs' })).Monitors[0]!
    return Math.abs(Date.parse(DeregisterAt) - failedAt - 72 * HOUR_MS) < 1_000
  })
  assert.deepEqual(await keyOf('theirs'), left)

  isolatedMachine.ignoreEchoes(false)
  for (const node of ['theirs', 'ours'])
    assert.deepEqual([await checkOf(node, 'passing'), await keyOf(node)], [passing, null])
} finally {
  esm?.kill('SIGKILL')
  await cluster.stop()
}
