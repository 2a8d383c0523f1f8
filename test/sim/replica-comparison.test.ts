/**
 * Whole servers compare their states: a difference is found and repaired, and healthy servers never differ.
 * PROCONSUL_SIM_SEED and PROCONSUL_SIM_SEEDS select other runs of the last test. test/system/sim/replicas.test.ts has
 * longer scenarios.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { textLine } from '../../src/base/logging/log-lines.ts'
import { seededRandom } from '../../src/base/random.ts'
import { call, SERVER_SETTINGS, SETTINGS } from '../support/churn/cluster.ts'
import { Cycle } from '../support/churn/cycle.ts'
import { KINDS } from '../support/churn/run.ts'
import { Datacenter, ROOT, runIn } from './agents/datacenter.ts'
import { bodyOf } from './agents/machine.ts'
import { SimulatedCluster } from './churn/cluster.ts'
import { allVote, compare, diverge, elect, KEEP_SERVERS, latest, valueAt, verdicts } from './replicas/comparison.ts'

const FIRST_SEED = Number(process.env.PROCONSUL_SIM_SEED ?? 1)
const SEEDS = Number(process.env.PROCONSUL_SIM_SEEDS ?? 1)

test('of two servers that differ, the operator chooses the right one', () =>
  runIn(new Datacenter(2), async (dc) => {
    const s2 = dc.servers[1]!
    const rebuild = (query: string, token = ROOT) =>
      dc.send(`PUT /v1/operator/replicas/rebuild?${query}`, '', { token })
    await diverge(dc, s2)
    const found = await compare(dc)
    assert.deepEqual([verdicts(found), found.Majority], [['kvs', 'kvs'], false])
    assert.match(await rebuild('server=s2'), /^500 .*name it with -from/)
    assert.match(await rebuild('server=s9'), /^500 .*not in the Raft configuration/)
    assert.match(await rebuild('server=s2&from-server=s2'), /^500 .*from itself/)
    assert.match(await rebuild('server=s2&from-server=s1', 'anonymous'), /^403/)
    for (const server of dc.servers) {
      const step = { Datacenter: 'dc1', Token: ROOT, Step: 'digest', Index: 1, Secret: '' } as const
      await assert.rejects(server.call('Operator.ReplicaStep', step), /not from the current leader/)
    }

    // A rebuild that fails leaves the server running with its old state. Here its token is deleted on the way.
    await elect(dc, dc.servers[0]!)
    const management = { Policies: [{ Name: 'global-management' }] }
    const { AccessorID, SecretID } = await dc.json<Record<string, string>>('PUT /v1/acl/token', management)
    dc.onLog = (_, { message }) => void (message.startsWith('paused') && dc.send(`DELETE /v1/acl/token/${AccessorID}`))
    const slow = { from: [s2], to: dc.servers, delayMs: 50 }
    dc.network.faults.add(slow)
    assert.match(await rebuild('server=s2&from-server=s1', SecretID), /failed to rebuild server "s2".*ACL not found/)
    dc.network.faults.delete(slow)
    assert.deepEqual([verdicts(await compare(dc)), await valueAt(dc, s2)], [['kvs', 'kvs'], '200 wrong value'])

    s2.disk.refusesArchives = true
    assert.match(await rebuild('server=s2&from-server=s1'), /cannot save its present state first: no space/)
    s2.disk.refusesArchives = false
    assert.match(await rebuild('server=s2&from-server=s1'), /^200 /)
    const saved = (await s2.disk.smallFiles.listFiles('before-rebuild')).at(-1)
    const body = (await s2.disk.smallFiles.readFile(`before-rebuild/${saved}`))!
    assert.deepEqual([await valueAt(dc, s2), verdicts(await latest(dc))], ['200 right value', ['same', 'same']])
    await s2.request('/v1/snapshot', { method: 'PUT', body, headers: { 'x-consul-token': ROOT } })
    await dc.until('the saved state', async () => (await valueAt(dc, s2)) === '200 wrong value')
  }))

for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
  test(`healthy servers never differ, through writes of all kinds, restarts, elections and restores: seed ${seed}`, () => {
    const ofServers = { ...SERVER_SETTINGS, ...KEEP_SERVERS }
    const dc = new Datacenter(3, { seed, shared: SETTINGS, ofServers })
    const [cluster, random] = [new SimulatedCluster(dc, undefined), seededRandom(seed)]
    const logged: string[] = []
    dc.onLog = (_, record) =>
      void (/Installed remote|restored from snap/.test(record.message) && logged.push(textLine(record, 0)))
    let cycles = 0
    let agreed = 0
    async function check(): Promise<void> {
      const found = verdicts(await compare(dc))
      assert.deepEqual(
        found.filter((each) => each !== 'same' && each !== 'skipped'),
        [],
      )
      if (!found.includes('skipped')) agreed += 1
    }
    /** @returns a snapshot from the middle of the cycle, which has objects of every kind */
    async function churn(): Promise<Buffer> {
      const cycle = new Cycle(cluster, cycles++, random)
      let isOver = false
      const running = Promise.all(KINDS.map((kind) => kind(cycle))).finally(() => {
        isOver = true
      })
      await dc.sleep(10 + random.int(60))
      const saved = await call(cluster, 'client', 'GET /v1/snapshot')
      for (let waitMs = 5; !isOver; waitMs *= 2) await Promise.all([check(), Promise.race([running, dc.sleep(waitMs)])])
      await running
      return saved
    }
    const anyServer = () => dc.servers[random.int(3)]!
    return runIn(
      dc,
      async () => {
        await allVote(dc)
        await call(cluster, 'client', 'PUT /v1/kv-retention/retained/?age=10s')
        for (let round = 0; round < (SEEDS === 1 ? 1 : 3); round++) {
          const body = await churn()
          const restored = await dc.client.request('/v1/snapshot', {
            method: 'PUT',
            body,
            headers: { 'x-consul-token': ROOT },
          })
          assert.equal(restored.status, 200, String(await bodyOf(restored)))
          await allVote(dc)
          await check()
          // One server falls behind the leader's log and installs its snapshot, and another restarts from its own.
          const behind = anyServer()
          behind.crash()
          await dc.writable()
          for (let n = 0; n < 70; n++) await dc.send(`PUT /v1/kv/retained/${n % 7}`, `${n}`)
          await dc.sleep(11_000)
          await behind.start()
          await allVote(dc)
          const restarted = anyServer()
          restarted.crash()
          await restarted.start()
          await allVote(dc)
          await elect(dc, anyServer())
          await check()
        }
        assert.deepEqual(verdicts(await compare(dc)), ['same', 'same', 'same'])
        assert.ok(agreed > 5, `only ${agreed} comparisons had all servers`)
        for (const event of ['Installed remote', 'restored from snap']) assert.match(logged.join(), new RegExp(event))
      },
      3_600_000,
    )
  })
}
