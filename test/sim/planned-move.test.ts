/** A cluster moves by a snapshot to spare addresses, which the client agents' retry_join has listed all along. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ALONE, Clusters } from './agents/clusters.ts'
import { runIn } from './agents/datacenter.ts'
import { bodyOf, type Machine } from './agents/machine.ts'

const OLD = '192.0.2.1'
const SPARES = ['192.0.2.101', '192.0.2.102', '192.0.2.103']
/** A failure detection, a dial that times out and one `retry_interval`. */
const FOLLOW_MS = 60_000

class Move extends Clusters {
  /** The client agent that lists both clusters. */
  agent = this.client
  spares: Machine[] = []

  /** Starts as many new servers as there are old ones, and restores a snapshot into them. Both have a key "at". */
  async prepare(oldAddresses = this.servers.map(({ ip }) => ip)): Promise<void> {
    const spares = SPARES.slice(0, this.servers.length)
    this.agent = await this.restart(this.client, { retry_join: [...oldAddresses, ...spares] })
    await this.sleep(15_000)
    await this.write(this.agent, 'old')
    for (const bind_addr of spares) {
      const settings = { server: true, bootstrap_expect: spares.length, bind_addr, retry_join: spares }
      this.spares.push(await this.start(`new${this.spares.length + 1}`, settings))
    }
    const [spare] = this.spares as [Machine]
    await this.write(spare, 'empty')
    await this.sleep(30_000)
    const body = await bodyOf(await this.servers[0]!.request('/v1/snapshot'))
    assert.equal((await spare.request('/v1/snapshot', { method: 'PUT', body })).status, 200)
    await this.write(spare, 'new')
    await this.sleep(5000)
  }

  write(at: Machine, value: string): Promise<void> {
    return this.until('a write', async () => (await this.send('PUT /v1/kv/at', value, { at })) === '200 true')
  }

  read(at = this.agent): Promise<string> {
    return this.send('GET /v1/kv/at?raw', '', { at })
  }

  async restartAgent(): Promise<void> {
    await this.agent.terminate()
    await this.agent.start()
  }

  async assertFollows(): Promise<void> {
    const since = this.world.now
    const id = await this.idOf(this.spares[0]!)
    await this.until('the agent has followed', async () => (await this.idOf(this.agent)) === id)
    assert.equal(await this.read(), '200 new')
    assert.ok(this.world.now - since <= FOLLOW_MS, `${this.world.now - since} ms`)
  }
}

interface Ending {
  /** What the agent lists besides the spare address. */
  listed?: string[]
  switchOff(dc: Move, old: Machine): unknown
}

const ENDINGS: Record<string, Ending> = {
  'drops packets': { switchOff: (_, old) => old.powerOff() },
  'refuses connections': { switchOff: (_, old) => old.crash() },
  'has left': {
    async switchOff(dc, old) {
      await dc.send('PUT /v1/agent/leave', '', { at: old })
      old.crash()
    },
  },
  'no longer resolves': {
    listed: ['old.example'],
    switchOff(dc, old) {
      old.powerOff()
      dc.network.names.delete('old.example')
    },
  },
  'goes to an agent without a cluster': {
    switchOff(dc, old) {
      old.powerOff()
      return dc.start('heir', { bind_addr: OLD, retry_join: [] })
    },
  },
  'goes to a client agent of the new cluster': {
    switchOff(dc, old) {
      old.powerOff()
      return dc.start('heir', { bind_addr: OLD, retry_join: [SPARES[0]] })
    },
  },
}

for (const [fate, { listed, switchOff }] of Object.entries(ENDINGS))
  test(`a restarted client agent follows the move when the old address ${fate}`, () =>
    runIn(new Move(1), async (dc) => {
      dc.network.names.set('old.example', [OLD])
      await dc.prepare(listed)
      await switchOff(dc, dc.servers[0]!)
      await dc.restartAgent()
      await dc.assertFollows()
    }))

test(`a restarted client agent follows the move when it also lists another stranded agent`, () =>
  runIn(new Move(1), async (dc) => {
    const second = await dc.start('second', {})
    await dc.prepare([OLD, second.ip])
    dc.servers[0]!.powerOff()
    await dc.restartAgent()
    await dc.assertFollows()
  }))

test(`a restarted client agent stays while an old server runs, and the clusters stay apart when the old one returns`, () =>
  runIn(new Move(3), async (dc) => {
    await dc.prepare()
    const [last, ...others] = dc.servers as [Machine, ...Machine[]]
    const [spare] = dc.spares as [Machine]
    for (const stopped of [[], others]) {
      for (const server of stopped) server.powerOff()
      await dc.restartAgent()
      await dc.sleep(FOLLOW_MS)
      assert.equal(await dc.idOf(dc.agent), await dc.idOf(last))
      assert.equal(await dc.alive(spare), 'new1 new2 new3')
    }
    last.powerOff()
    await dc.restartAgent()
    await dc.assertFollows()

    for (const server of dc.servers) await server.start()
    await dc.restartAgent()
    await dc.sleep(FOLLOW_MS)
    assert.deepEqual([await dc.alive(last), await dc.alive(spare)], ['s1 s2 s3', 'client new1 new2 new3'])
    assert.deepEqual([await dc.read(last), await dc.read()], ['200 old', '200 new'])
  }))

test('a running client agent stays through an outage of its server', () =>
  runIn(new Move(1), async (dc) => {
    await dc.prepare()
    const [old] = dc.servers as [Machine]
    old.powerOff()
    await dc.sleep(600_000)
    await old.start()
    await dc.until('the old server', async () => (await dc.read()) === '200 old')
  }))

test('a restarted client agent prefers its own data to a third cluster at the old address', () =>
  runIn(new Move(1), async (dc) => {
    await dc.prepare()
    await dc.agent.terminate()
    dc.servers[0]!.powerOff()
    await dc.write(await dc.start('heir', { ...ALONE, bind_addr: OLD }), 'third')
    await dc.agent.start()
    await dc.assertFollows()
  }))

test('a client agent that only the old server cannot reach stays, since its pool still can', () =>
  runIn(new Move(1), async (dc) => {
    await dc.start('second', {})
    await dc.prepare()
    const [old] = dc.servers as [Machine]
    dc.network.delay(old.ip, dc.agent.ip, Number.POSITIVE_INFINITY)
    await dc.sleep(FOLLOW_MS)
    await dc.restartAgent()
    await dc.sleep(FOLLOW_MS)
    assert.equal(await dc.idOf(dc.agent), await dc.idOf(old))
  }))
