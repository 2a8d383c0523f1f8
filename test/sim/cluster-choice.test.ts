/** A lost server costs no client agent its cluster, and a rebuilt one collects the agents that it names. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { joinRemedy, REFUSED_OTHER_CLUSTER, WAITING_FOR_OWN_SERVERS } from '../../src/model/cluster/join-remedy.ts'
import { ALONE, Clusters } from './agents/clusters.ts'
import { runIn } from './agents/datacenter.ts'
import { bodyOf, type Machine } from './agents/machine.ts'

const S1 = '192.0.2.1'
const LISTS_S1 = { retry_join: [S1] }
const LONG_MS = 3_600_000

class Recovery extends Clusters {
  /** Starts an empty server in bootstrap mode at the address of s1, with the key "other". */
  async rebuildS1(): Promise<Machine> {
    const at = await this.start('s1', { ...ALONE, bind_addr: S1 })
    await this.until('a write', async () => (await this.send('PUT /v1/kv/other', '', { at })) === '200 true')
    return at
  }

  /** s1 returns without its disk, after autopilot has removed it. */
  async loseS1(): Promise<Machine> {
    await this.sleep(15_000)
    this.servers[0]!.powerOff()
    await this.sleep(60_000)
    return this.rebuildS1()
  }

  async hasKey(at: Machine, key: string): Promise<boolean> {
    return (await this.send('GET /v1/kv/?keys', '', { at })) === `200 ["${key}"]`
  }

  reaches(at: Machine, key: string): Promise<void> {
    return this.until(`${at.name} has the key ${key}`, () => this.hasKey(at, key))
  }

  join(at: Machine, other: Machine): Promise<string> {
    return this.send(`PUT /v1/agent/join/${other.ip}`, '', { at })
  }

  /** Leaves in the agent's record only what release 0.5.0 stored. */
  async downgradeRecord({ disk }: Machine): Promise<void> {
    const files = disk.smallFiles
    const { ClusterID, DataID } = JSON.parse(Buffer.from((await files.readFile('serf/identity.json'))!).toString())
    await files.writeFile('serf/identity.json', Buffer.from(JSON.stringify({ ClusterID, DataID })))
  }

  async restoreInto(at: Machine, body: Uint8Array): Promise<void> {
    assert.equal((await at.request('/v1/snapshot', { method: 'PUT', body })).status, 200)
  }
}

test('a restarted client agent stays when its only join address has become a cluster of its own', () =>
  runIn(new Recovery(3), async (dc) => {
    const s1 = await dc.loseS1()
    const id = await dc.idOf(dc.client)
    const { client } = dc
    for (const isUpgrade of [true, false])
      for (const ending of ['terminate', 'crash'] as const) {
        await client[ending]()
        if (isUpgrade) await dc.downgradeRecord(client)
        await client.start()
        await dc.sleep(3000)
        assert.ok(await dc.hasKey(client, 'writable'), `after ${ending}`)
        assert.equal(await dc.idOf(client), id)
      }
    assert.match(await dc.join(client, s1), /belongs to another cluster/)
    assert.match(await dc.join(s1, client), /belongs to another cluster/)
    await dc.sleep(60_000)
    const remedies: unknown[] = []
    dc.onLog = (at, { message, fields }) =>
      at === client && message === REFUSED_OTHER_CLUSTER && remedies.push(fields.remedy)
    await dc.sleep(60_000)
    assert.match(String(remedies[0]), /move its data_dir away, and start it with -retry-join/)
    assert.equal(await dc.alive(s1), 's1')

    const newcomer = await dc.start('newcomer', {})
    await dc.reaches(newcomer, 'other')
    s1.crash()
    await dc.start('s1', { ...ALONE, bind_addr: S1, retry_join: [dc.servers[1]!.ip] })
    await dc.until('s1 is back', async () => (await dc.alive(client)) === 'client newcomer s1 s2 s3')
  }))

test("a restarted client agent stays when the lost server's name has led to a new address", () =>
  runIn(new Recovery(3), async (dc) => {
    dc.network.names.set('s1.example', [S1])
    const client = await dc.restart(dc.client, { retry_join: ['s1.example'] })
    await dc.sleep(15_000)
    dc.servers[0]!.powerOff()
    await dc.sleep(60_000)
    for (const [name, key] of [
      ['s1', 'writable'],
      // It cannot be the s2 that is alive, so the operator has repointed the name.
      ['s2', 'other'],
    ] as const) {
      dc.network.names.set('s1.example', [(await dc.startOther(name)).ip])
      await client.terminate()
      await client.start()
      await dc.sleep(3000)
      assert.ok(await dc.hasKey(client, key), `the name leads to ${name}`)
    }
  }))

test('a client agent stays when start_join leads to its cluster, and retry_join to another', () =>
  runIn(new Recovery(1), async (dc) => {
    const other = await dc.startOther()
    const both = await dc.start('both', { start_join: [S1], retry_join: [other.ip] })
    await dc.sleep(5000)
    assert.ok(await dc.hasKey(both, 'writable'))
  }))

test("a reconnect does not collect another cluster's agent that has the name and address of a failed member", () =>
  runIn(new Recovery(1), async (dc) => {
    const { name, ip } = dc.client
    const other = await dc.startOther()
    await dc.sleep(5000)
    dc.client.powerOff()
    await dc.sleep(60_000)
    const successor = await dc.start(name, { bind_addr: ip, retry_join: [other.ip] })
    const cut = { from: dc.servers, to: [successor], loss: 1 }
    dc.network.faults.add(cut)
    await dc.reaches(successor, 'other')
    const id = await dc.idOf(successor)
    other.powerOff()
    await dc.sleep(15_000)
    dc.network.faults.delete(cut)
    await dc.sleep(120_000)
    assert.equal(await dc.idOf(successor), id)
    assert.equal(await dc.alive(dc.servers[0]!), 's1')
  }))

test('a client agent that has left finds its servers while its join address is silent', () =>
  runIn(new Recovery(3), async (dc) => {
    await dc.sleep(5000)
    await dc.client.terminate()
    dc.servers[0]!.powerOff()
    await dc.client.start()
    await dc.sleep(2000)
    assert.match(await dc.alive(dc.client), /s2 s3/)
  }))

test('no outage sends a client agent to the cluster that it has met at its join address', () =>
  runIn(
    new Recovery(3),
    async (dc) => {
      const s1 = await dc.loseS1()
      await dc.sleep(20_000)
      const rest = dc.servers.slice(1)
      for (const machine of [...rest, dc.client]) machine.powerOff()
      await dc.client.start()
      await dc.sleep(400_000)
      assert.equal(await dc.alive(s1), 's1')
      for (const server of rest) await server.start()
      await dc.reaches(dc.client, 'writable')
    },
    LONG_MS,
  ))

for (const isRestarted of [true, false])
  test(`a ${isRestarted ? 'booted' : 'running'} client agent waits for its servers when an empty s1 boots first`, () =>
    runIn(
      new Recovery(3),
      async (dc) => {
        const { client, servers } = dc
        const messages: string[] = []
        dc.onLog = (at, { message }) => at === client && messages.push(message)
        await dc.sleep(5000)
        for (const machine of isRestarted ? [...servers, client] : servers) machine.powerOff()
        await dc.sleep(30_000)
        const s1 = await dc.rebuildS1()
        if (isRestarted) await client.start()
        await dc.sleep(240_000)
        assert.equal(await dc.alive(s1), 's1')
        assert.ok(messages.includes(WAITING_FOR_OWN_SERVERS))
        // They may be lost for good, so it follows in the end.
        await dc.sleep(60_000)
        await dc.reaches(client, 'other')
        await servers[1]!.start()
        await dc.sleep(45_000)
        assert.ok(await dc.hasKey(client, 'other'), 'one server of three does not draw it back')
        await servers[2]!.start()
        await dc.reaches(client, 'writable')
      },
      LONG_MS,
    ))

test('an agent that once followed an empty rebuild returns to that cluster after a later loss', () =>
  runIn(new Recovery(1), async (dc) => {
    dc.servers[0]!.powerOff()
    const second = await dc.rebuildS1()
    await dc.reaches(dc.client, 'other')
    const third = await dc.start('third', ALONE)
    await dc.until('a write', async () => (await dc.send('PUT /v1/kv/third', '', { at: third })) === '200 true')
    second.powerOff()
    assert.equal(await dc.join(third, dc.client), '200')
    await second.start()
    await dc.reaches(dc.client, 'other')
  }))

test('an agent waits too in its first start after the upgrade, and draws no other along when it follows', () =>
  runIn(
    new Recovery(3),
    async (dc) => {
      const second = await dc.start('second', {})
      await dc.sleep(5000)
      for (const machine of dc.machines) machine.powerOff()
      await dc.downgradeRecord(dc.client)
      const s1 = await dc.rebuildS1()
      await dc.client.start()
      await dc.sleep(200_000)
      assert.equal(await dc.alive(s1), 's1')
      await second.start()
      await dc.sleep(200_000)
      assert.equal(await dc.alive(s1), 'client s1')
      for (const server of dc.servers.slice(1)) await server.start()
      for (const at of [dc.client, second]) await dc.reaches(at, 'writable')
    },
    LONG_MS,
  ))

test('no agent reads from an empty server that has taken the address of the leader at once', () =>
  runIn(new Recovery(3), async (dc) => {
    await dc.sleep(15_000)
    const leader = await dc.leader()
    const agents = [dc.client, ...dc.servers.filter((server) => server !== leader)]
    leader.crash()
    await dc.start('renamed', { ...ALONE, bind_addr: leader.ip })
    const read = async (at: Machine) => {
      for (const until = dc.world.now + 10_000; dc.world.now < until; await dc.sleep(100))
        assert.doesNotMatch(await dc.send('GET /v1/kv/writable?consistent', '', { at }), /^404/, at.name)
    }
    await Promise.all(agents.map(read))
  }))

test('a client agent that waits for its servers neither reads from nor registers with the empty one', () =>
  runIn(new Recovery(3), async (dc) => {
    await dc.sleep(15_000)
    for (const server of dc.servers) server.powerOff()
    await dc.sleep(60_000)
    const empty = await dc.start('renamed', { ...ALONE, bind_addr: S1 })
    await dc.until('a write', async () => (await dc.send('PUT /v1/kv/other', '', { at: empty })) === '200 true')
    await dc.send('PUT /v1/agent/service/register', { Name: 'web' })
    for (const path of ['health/service/web?cached', 'kv/writable', 'kv/writable?stale'])
      assert.match(await dc.send(`GET /v1/${path}`), /^500/, path)
    await dc.sleep(90_000)
    assert.equal(await dc.send('GET /v1/catalog/service/web', '', { at: empty }), '200 []')
  }))

test('a repointed name moves a restarted client agent, and so does a shortened list', () =>
  runIn(new Recovery(1), async (dc) => {
    const other = await dc.startOther()
    let client = dc.client
    const restart = async (retry_join: string[], key: string) => {
      await client.terminate()
      client = await dc.restart(client, { retry_join })
      await dc.sleep(3000)
      assert.ok(await dc.hasKey(client, key), `${retry_join} leads to ${key}`)
    }
    for (const [address, key] of [
      [S1, 'writable'],
      [other.ip, 'other'],
      [S1, 'writable'],
    ] as const) {
      dc.network.names.set('consul.example', [address])
      await restart(['consul.example'], key)
    }
    await restart([S1, other.ip], 'writable')
    await restart([other.ip], 'other')
  }))

test('the first start after the upgrade can move a client agent to a cluster of several servers', () =>
  runIn(new Recovery(1), async (dc) => {
    const other = await dc.startOther()
    await dc.start('follower', { server: true, retry_join: [other.ip] })
    await dc.sleep(15_000)
    await dc.client.terminate()
    await dc.downgradeRecord(dc.client)
    await dc.reaches(await dc.restart(dc.client, { retry_join: [other.ip] }), 'other')
  }))

test('a stranded client agent follows new join addresses that name another stranded one too', () =>
  runIn(new Recovery(1), async (dc) => {
    const second = await dc.start('second', {})
    const rebuilt = await dc.startOther('rebuilt')
    dc.servers[0]!.powerOff()
    await dc.sleep(60_000)
    await dc.reaches(await dc.restart(dc.client, { retry_join: [second.ip, rebuilt.ip] }), 'other')
  }))

test('a client agent without join addresses that has left can be joined to another cluster', () =>
  runIn(new Recovery(1), async (dc) => {
    const other = await dc.startOther()
    let client = await dc.restart(dc.client, {})
    await dc.sleep(2000)
    assert.match(await dc.join(other, client), /belongs to another cluster/)
    await client.terminate()
    client = await dc.restart(client, {})
    assert.equal(await dc.join(other, client), '200')
    await dc.reaches(client, 'other')
  }))

for (const absenceMs of [0, 60_000]) {
  test(`a rebuilt server collects the client agents in its retry_join, ${absenceMs} ms after the loss`, () =>
    runIn(new Recovery(1), async (dc) => {
      const [second, late] = [await dc.start('second', {}), await dc.start('late', {})]
      await dc.sleep(5000)
      for (const machine of [dc.servers[0]!, late]) machine.powerOff()
      await dc.sleep(absenceMs)
      const rebuilt = await dc.start('rebuilt', { ...ALONE, retry_join: [dc.client.ip, second.ip, late.ip] })
      await dc.until('a write', async () => (await dc.send('PUT /v1/kv/other', '', { at: rebuilt })) === '200 true')
      await dc.sleep(5000)
      assert.equal(await dc.alive(rebuilt), 'client rebuilt second')
      await late.start()
      await dc.reaches(late, 'other')
    }))

  test(`consul join collects the addressed agent at the first attempt, ${absenceMs} ms after the loss`, () =>
    runIn(new Recovery(1), async (dc) => {
      await dc.start('second', {})
      const rebuilt = await dc.startOther('rebuilt')
      dc.servers[0]!.powerOff()
      await dc.sleep(absenceMs)
      assert.equal(await dc.join(rebuilt, dc.client), '200')
      assert.ok(await dc.hasKey(dc.client, 'other'))
      await dc.sleep(60_000)
      assert.equal(await dc.alive(rebuilt), 'client rebuilt')
      await dc.client.terminate()
      await dc.client.start()
      await dc.reaches(dc.client, 'other')
    }))
}

test('neither a rival nor a server of another datacenter collects a stranded client agent', () =>
  runIn(new Recovery(1), async (dc) => {
    const rival = await dc.startOther()
    const remote = await dc.startOther('remote', { datacenter: 'dc2' })
    const id = await dc.idOf(dc.client)
    assert.match(await dc.join(rival, dc.client), /belongs to another cluster/)
    await dc.sleep(1000)
    dc.servers[0]!.powerOff()
    const client = await dc.restart(dc.client, LISTS_S1)
    await dc.sleep(30_000)
    assert.match(joinRemedy(await dc.join(rival, client))!, /run consul join at that agent/)
    assert.match(await dc.join(remote, client), /^500/)
    await dc.sleep(60_000)
    assert.equal(await dc.idOf(client), id)
  }))

for (const isRestarted of [true, false])
  test(`a collected agent returns when its former server responds${isRestarted ? ', also after a restart' : ''}`, () =>
    runIn(new Recovery(1), async (dc) => {
      const [lost] = dc.servers as [Machine]
      const rebuilt = await dc.startOther('rebuilt')
      lost.powerOff()
      assert.equal(await dc.join(rebuilt, dc.client), '200')
      await dc.sleep(60_000)
      if (isRestarted) await dc.client.terminate()
      await lost.start()
      if (isRestarted) await dc.client.start()
      await dc.reaches(dc.client, 'writable')
      await dc.sleep(90_000)
      assert.deepEqual([await dc.alive(lost), await dc.alive(rebuilt)], ['client s1', 'rebuilt'])
    }))

test('a collected agent returns to a former server whose name has a new address', () =>
  runIn(new Recovery(1), async (dc) => {
    const [lost] = dc.servers as [Machine]
    dc.network.names.set('s1.example', [S1])
    const client = await dc.restart(dc.client, { retry_join: ['s1.example'] })
    const rebuilt = await dc.startOther('rebuilt')
    lost.powerOff()
    assert.equal(await dc.join(rebuilt, client), '200')
    await dc.sleep(60_000)
    lost.ip = '192.0.2.99'
    dc.network.names.set('s1.example', [lost.ip])
    await lost.start()
    await dc.reaches(client, 'writable')
  }))

for (const order of ['before', 'after'])
  test(`an agent never returns from a cluster that was restored ${order} it was collected`, () =>
    runIn(new Recovery(1), async (dc) => {
      const [lost] = dc.servers as [Machine]
      await dc.sleep(5000)
      const backup = await bodyOf(await lost.request('/v1/snapshot'))
      lost.powerOff()
      const rebuilt = await dc.startOther('rebuilt')
      if (order === 'before') await dc.restoreInto(rebuilt, backup)
      assert.equal(await dc.join(rebuilt, dc.client), '200')
      if (order === 'after') await dc.restoreInto(rebuilt, backup)
      await dc.sleep(5000)
      await lost.start()
      await dc.sleep(60_000)
      const id = await dc.idOf(rebuilt)
      assert.equal(await dc.idOf(dc.client), id)
      for (const machine of [rebuilt, dc.client]) machine.powerOff()
      await dc.client.start()
      await dc.sleep(90_000)
      assert.equal(await dc.idOf(dc.client), id)
    }))

test('client agents follow a backup that is restored into the empty s1, once their servers are stopped', () =>
  runIn(new Recovery(3), async (dc) => {
    const s1 = await dc.loseS1()
    await dc.sleep(20_000)
    await dc.restoreInto(s1, await bodyOf(await dc.servers[1]!.request('/v1/snapshot')))
    for (const server of dc.servers.slice(1)) server.powerOff()
    await dc.until('it has followed', async () => (await dc.alive(s1)) === 'client s1')
  }))
