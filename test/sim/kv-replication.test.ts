/** A declared prefix is copied to the secondary datacenters in whole states, and nothing that was acknowledged is lost. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { headKey, INVENTORY_PREFIX } from '../../src/model/kv/inventory.ts'
import type { KVSetAside } from '../../src/model/sites/kv-replication.ts'
import { decodeInventories, secretPrefixesOf } from '../../src/tools/apply/core/inventory.ts'
import type { Key } from '../../src/tools/apply/core/items.ts'
import type { Machine } from './agents/machine.ts'
import { inSites, type Keys, PREFIX, type Sites } from './kv-replication/sites.ts'

const REFUSAL = /^400 .*"config\/" is a read-only copy from the primary datacenter dc1: .*-datacenter=dc1 or \?dc=dc1/

const many = (count: number, value: string, folder = PREFIX): Keys =>
  Object.fromEntries(Array.from({ length: count }, (_, i) => [`${folder}${i}`, value]))

async function lock(sites: Sites, at: Machine, key: string, value = ''): Promise<string> {
  const { ID } = await sites.must<{ ID: string }>(at, 'PUT /v1/session/create', { Behavior: 'delete', LockDelay: '0s' })
  assert.ok(await sites.must(at, `PUT /v1/kv/${key}?acquire=${ID}`, value))
  return ID
}

/** Restores the snapshot that a list names into its own datacenter, which is no longer replicating. */
async function setAsideKeys(sites: Sites, at: Machine, File: string): Promise<Keys> {
  sites.setWan(Number.POSITIVE_INFINITY)
  await sites.restore(at, (await at.disk.smallFiles.readFile(File.slice(File.indexOf('before-key-replication'))))!)
  return sites.keys(at)
}

test('a copy follows within a second, refuses every write, and is ordinary once the declaration is removed', () =>
  inSites([1, 1], async (sites, dc1, dc2) => {
    await sites.must(dc2, 'PUT /v1/kv-retention/?versions=10')
    await sites.put(dc2, { config: 'own', 'local/a': 'own' })
    const before = (await dc2.call('KVS.Get', { Key: 'local/a' })).Index
    await sites.must(dc1, 'PUT /v1/kv/config/a?flags=7', '1')
    await lock(sites, dc1, 'config/locked', 'held')
    await sites.must(dc1, 'PUT /v1/kv/config/brief?expire-after=20s', 'soon')
    await sites.declare(dc2)
    for (const Secret of ['', 'guessed']) {
      const pull = { Step: 'digests', Prefix: PREFIX, Secret, For: 'dc2', Epoch: '', Index: 0, Span: 0 } as const
      await assert.rejects(dc2.call('KVReplication.Pull', { ...pull, Datacenter: 'dc1' }), /not have this declaration/)
    }
    assert.deepEqual(await sites.reaches(dc2, 'current'), { ...(await sites.reaches(dc1, 'source')), State: 'current' })
    const { Entries } = await dc2.call('KVS.List', { Key: PREFIX })
    assert.deepEqual(
      Entries!.map(({ Key, Flags, Session, ExpiresAt }) => [Key, Flags, Session, ExpiresAt]),
      [
        ['config/a', 7n, '', undefined],
        ['config/brief', 0n, '', undefined],
        ['config/locked', 0n, '', undefined],
      ],
    )
    await sites.holds(dc2, { 'config/a': '1', 'config/locked': 'held' })

    let seenAt = 0
    sites.watch(dc2, (keys) => {
      if (keys['config/a'] === '2') seenAt ||= sites.world.now
    })
    const writtenAt = sites.world.now
    await sites.must(dc2, 'PUT /v1/kv/config/a?dc=dc1', '2')
    await sites.until('the watcher has it', () => seenAt > 0)
    assert.ok(seenAt - writtenAt < 300, `${seenAt - writtenAt} ms`)

    const { ID } = await sites.must<{ ID: string }>(dc2, 'PUT /v1/session/create', {})
    const { Index } = await dc2.call('KVS.Get', { Key: 'config/a' })
    const writes = [
      ...['', `?cas=${Index}`, `?acquire=${ID}`, `?release=${ID}`, '?expire-after=1m'].map(
        (how) => `PUT /v1/kv/config/a${how}`,
      ),
      ...['config/a', `config/a?cas=${Index}`, 'config/a?recurse', 'config/?recurse', 'conf?recurse', '?recurse'].map(
        (what) => `DELETE /v1/kv/${what}`,
      ),
      'PUT /v1/kv/config/new',
      ...['config/a?', 'config/?recurse&', '?recurse&'].map((what) => `PUT /v1/kv-restore/${what}at=${before}`),
    ]
    for (const write of writes) assert.match(await sites.at(dc2, write, 'x'), REFUSAL, write)
    for (const KV of [
      { Verb: 'set', Key: 'config/a' },
      { Verb: 'delete-tree', Key: 'c' },
    ])
      assert.match(await sites.at(dc2, 'PUT /v1/txn', [{ KV: { Verb: 'delete', Key: 'local/a' } }, { KV }]), REFUSAL)
    await sites.must(dc2, 'PUT /v1/txn', [
      { KV: { Verb: 'get', Key: 'config/a' } },
      { KV: { Verb: 'set', Key: 'config' } },
    ])
    await sites.must(dc2, `PUT /v1/kv-restore/config?at=${before}`)
    assert.deepEqual(await sites.keys(dc2, { Key: '' }), {
      config: 'own',
      'config/a': '2',
      'config/locked': 'held',
      'local/a': 'own',
      up: '',
    })

    await sites.must(dc2, `DELETE /v1/kv-replication/${PREFIX}`)
    await sites.until('a write', async () => (await sites.at(dc2, 'PUT /v1/kv/config/a', 'own')) === '200 true')
    await sites.put(dc1, { 'config/locked': 'later' })
    await sites.sleep(5000)
    assert.deepEqual(await sites.keys(dc2), { 'config/a': 'own', 'config/locked': 'held' })
    assert.deepEqual(await sites.must(dc2, 'GET /v1/kv-replications'), [])
  }))

test('keys of its own keep a secondary from copying, and it starts by itself once they are resolved', () =>
  inSites([1, 1], async (sites, dc1, dc2) => {
    const source = {
      'config/differs': '1',
      'config/expiring': '',
      'config/locked': '',
      'config/new': '',
      'config/same': '',
    }
    await sites.put(dc1, source)
    await sites.put(dc2, { 'config/differs': '2', 'config/extra': '', 'config/same': '' })
    const session = await lock(sites, dc2, 'config/locked')
    await sites.must(dc2, 'PUT /v1/kv/config/expiring?expire-after=1h')
    const own = await sites.keys(dc2)
    await sites.declare()
    const { Conflicts, ConflictCount } = await sites.reaches(dc2, 'conflict')
    assert.deepEqual(
      [ConflictCount, ...Conflicts.map(({ Key, Reason }) => `${Key} ${Reason}`).sort()],
      [4, 'config/differs differs', 'config/expiring expiring', 'config/extra extra', 'config/locked locked'],
    )
    assert.deepEqual(await sites.keys(dc2), own)
    await sites.must(dc2, 'DELETE /v1/kv/config/extra')
    await sites.must(dc2, `PUT /v1/kv/config/locked?release=${session}`)
    await sites.must(dc2, 'PUT /v1/kv/config/expiring')
    await sites.until('one conflict is left', async () => (await sites.state(dc2))?.ConflictCount === 1)
    await sites.put(dc1, { 'config/differs': '2' })
    assert.deepEqual((await sites.reaches(dc2, 'current')).SetAside, [])
    assert.deepEqual(await sites.keys(dc2), { ...source, 'config/differs': '2' })
  }))

test('a write that races with the start of the copying is refused or kept', () =>
  inSites([1, 3], async (sites, dc1, dc2) => {
    const [a, b, c] = sites.sites[1]! as [Machine, Machine, Machine]
    // Slow commits leave a write in flight for longer than the comparison takes.
    for (const [from, to] of [
      [a, b],
      [a, c],
      [b, c],
    ] as const)
      sites.network.delay(from.ip, to.ip, 100)
    const leader = await sites.leaderOf(sites.sites[1]!)
    const outcomes = new Set<string>()
    for (let delayMs = 300; delayMs <= 1100; delayMs += 80) {
      const key = `race${delayMs}/key`
      await sites.put(dc1, { [key]: 'primary' })
      await sites.must(dc1, `PUT /v1/kv-replication/race${delayMs}/`)
      await sites.sleep(delayMs)
      const response = await sites.at(leader, `PUT /v1/kv/${key}`, 'own')
      await sites.sleep(3000)
      assert.equal(await sites.at(dc2, `GET /v1/kv/${key}?raw`), response === '200 true' ? '200 own' : '200 primary')
      const [{ State }] = await sites.must<[{ State: string }]>(dc2, 'GET /v1/kv-replications')
      assert.equal(State, response === '200 true' ? 'conflict' : 'current', `after ${delayMs} ms`)
      outcomes.add(State)
      await sites.must(dc1, `DELETE /v1/kv-replication/race${delayMs}/`)
      await sites.sleep(2000)
    }
    assert.equal(outcomes.size, 2)
  }))

test('a reader sees only whole states, in order: the first copy, a catch-up and large deletions', () =>
  inSites([1, 1], async (sites, dc1, dc2) => {
    // More than a reply, a chunk and the journal hold.
    const [first, second] = [many(4500, 'x'.repeat(100)), many(4500, 'y'.repeat(100))]
    const small = many(3, 'small', 'config/sub/')
    const states = [{}, first, { ...second, ...small }, second, {}].map((keys) =>
      JSON.stringify(Object.entries(keys).sort()),
    )
    const seen: number[] = []
    await sites.put(dc1, first)
    sites.watch(dc2, (keys) => seen.push(states.indexOf(JSON.stringify(Object.entries(keys).sort()), seen.at(-1))))
    const sees = (state: number) => sites.until(`state ${state}`, () => seen.includes(state) || seen.includes(-1))
    await sites.declare()
    await sees(1)
    sites.setWan(Number.POSITIVE_INFINITY)
    await sites.reaches(dc2, 'behind')
    await sites.put(dc1, { ...second, ...small })
    sites.setWan()
    await sees(2)
    await sites.must(dc1, 'DELETE /v1/kv/config/sub/?recurse')
    await sees(3)
    await sites.must(dc1, 'DELETE /v1/kv/conf?recurse')
    await sees(4)
    assert.deepEqual([...new Set(seen)], [0, 1, 2, 3, 4])
    assert.deepEqual((await sites.reaches(dc2, 'current')).SetAside, [])
  }))

test('an unchanged prefix costs no entries, a lost primary shows within seconds, and the copy outlasts a restart', () =>
  inSites([1, 1], async (sites, dc1, dc2) => {
    await sites.put(dc1, { 'config/a': '1' })
    await sites.declare()
    await sites.reaches(dc2, 'current')
    let wakeUps = -1
    const stop = sites.watch(dc2, () => wakeUps++)
    const recordIndex = async () => (await dc2.call('KVReplication.List', {})).Index
    const before = await recordIndex()
    for (let write = 0; write < 20; write++) {
      await sites.put(dc1, { 'other/a': String(write), 'config/a': '1' })
      await sites.sleep(500)
      assert.equal((await sites.state(dc2))?.State, 'current')
    }
    assert.deepEqual([await recordIndex(), wakeUps], [before, 0])
    stop()

    const lostAt = sites.world.now
    dc1.powerOff()
    await sites.reaches(dc2, 'behind')
    assert.ok(sites.world.now - lostAt <= 4500)
    await sites.sleep(20_000)
    const { LagMs, Error: error } = (await sites.state(dc2))!
    assert.ok(LagMs >= sites.world.now - lostAt - 100)
    assert.match(error, /^cannot copy from dc1: /)
    await dc2.handOver()
    await sites.reaches(dc2, 'behind')
    assert.deepEqual(await sites.keys(dc2), { 'config/a': '1' })
    assert.match(await sites.at(dc2, 'PUT /v1/kv/config/a'), REFUSAL)

    await dc1.start()
    await sites.until('the link', async () => (await sites.at(dc2, 'PUT /v1/kv/config/a?dc=dc1', '2')) === '200 true')
    const backAt = sites.world.now
    await sites.holds(dc2, { 'config/a': '2' })
    assert.ok(sites.world.now - backAt < 2500, `${sites.world.now - backAt} ms`)
    assert.deepEqual((await sites.reaches(dc2, 'current')).SetAside, [])
  }))

test('transactions stay whole and in order, and writes refused, through elections on both sides', () =>
  inSites([3, 3], async (sites, dc1, dc2) => {
    await sites.put(dc1, many(3, '0'))
    await sites.declare()
    await sites.reaches(dc2, 'current')
    const faults: string[] = []
    for (const reader of sites.sites[1]!) {
      let last = 0
      sites.watch(reader, (keys) => {
        const [value, ...others] = Object.values(keys).map(Number)
        if (others.length !== 2 || others.some((other) => other !== value) || value! < last)
          faults.push(JSON.stringify(keys))
        last = value!
      })
    }
    let [written, isOver] = [0, false]
    const repeat = async (step: () => Promise<unknown>) => {
      for (; !isOver; await sites.sleep(150)) await step()
    }
    const load = Promise.all([
      repeat(() => sites.put(dc1, many(3, String(++written)))),
      repeat(async () => {
        if ((await sites.at(dc2, 'PUT /v1/kv/config/0', 'own')).startsWith('200')) faults.push('accepted')
      }),
    ])
    for (const at of [dc1, dc2, dc1, dc2]) {
      await sites.sleep(1500)
      await sites.at(at, 'POST /v1/operator/raft/transfer-leader')
    }
    isOver = true
    await load
    await sites.holds(dc2, many(3, String(written)))
    assert.deepEqual([faults, (await sites.reaches(dc2, 'current')).SetAside], [[], []])
  }))

test('what a restore of the primary replaces is set aside, and a restore of the secondary just catches up', () =>
  inSites([1, 1], async (sites, dc1, dc2) => {
    const [old, recent] = [
      { 'config/a': '1', 'config/b': '1' },
      { 'config/a': '2', 'config/b': '1', 'config/c': '2' },
    ]
    await sites.put(dc1, old)
    await sites.declare()
    await sites.reaches(dc2, 'current')
    const [ofPrimary, ofSecondary] = [await sites.save(dc1), await sites.save(dc2)]
    await sites.put(dc1, recent)
    await sites.holds(dc2, recent)
    await sites.restore(dc2, ofSecondary)
    await sites.holds(dc2, recent)
    assert.deepEqual((await sites.reaches(dc2, 'current')).SetAside, [])

    // The writes after the restore take the indexes far beyond the copy's.
    sites.setWan(Number.POSITIVE_INFINITY)
    await sites.restore(dc1, ofPrimary)
    await sites.put(dc1, { 'config/d': '3' })
    await dc1.handOver()
    sites.setWan()
    await sites.holds(dc2, { ...old, 'config/d': '3' })
    const [entry, ...others] = (await sites.reaches(dc2, 'current')).SetAside
    assert.deepEqual([entry?.Count, entry?.Keys, entry?.Server, others], [2, ['config/a', 'config/c'], dc2.name, []])
    await sites.must(dc1, `DELETE /v1/kv-replication/${PREFIX}`)
    await sites.sleep(2000)
    await sites.declare()
    assert.deepEqual((await sites.reaches(dc2, 'current')).SetAside, [entry], 'it outlasts the declaration')
    assert.deepEqual(await setAsideKeys(sites, dc2, entry!.File), recent)
  }))

test('a listed file of keys that were set aside outlasts those of other prefixes, and refused wipes save nothing', () =>
  inSites([1, 1], async (sites, dc1, dc2) => {
    await sites.declare()
    await sites.must(dc1, 'PUT /v1/kv-replication/other/')
    await sites.reaches(dc2, 'current')
    const empty = await sites.save(dc1)
    for (let round = 0; round < 11; round++) {
      const key = round === 3 ? 'config/precious' : 'other/a'
      const has = async () => (await sites.at(dc2, `GET /v1/kv/${key}`)).startsWith('200')
      // Each file is larger than the last, so that none is kept for its size.
      await sites.put(dc1, { [key]: 'x'.repeat(1000 * round) })
      await sites.until('the copy', has)
      await sites.restore(dc1, empty)
      await sites.until('the restore', async () => !(await has()))
    }
    assert.match(await sites.at(dc2, 'DELETE /v1/kv/?recurse'), /^400 /)
    await sites.sleep(1000)
    assert.deepEqual(await dc2.disk.smallFiles.listFiles('before-wipe'), [])
    const [{ File }] = (await sites.reaches(dc2, 'current')).SetAside as [KVSetAside]
    assert.deepEqual(Object.keys(await setAsideKeys(sites, dc2, File)), ['config/precious'])
  }))

test('a copy waits while what it would lose cannot be saved', () =>
  inSites([1, 1], async (sites, dc1, dc2) => {
    await sites.declare()
    await sites.reaches(dc2, 'current')
    const empty = await sites.save(dc1)
    await sites.put(dc1, { 'config/a': '1' })
    await sites.holds(dc2, { 'config/a': '1' })
    dc2.disk.refusesArchives = true
    await sites.restore(dc1, empty)
    await sites.until('the error', async () => /^cannot set aside/.test((await sites.state(dc2))!.Error))
    assert.deepEqual(await sites.keys(dc2), { 'config/a': '1' })
    dc2.disk.refusesArchives = false
    await sites.holds(dc2, {})
  }))

test('a primary that has lost the declaration erases nothing, also when it is declared again', () =>
  inSites([1, 1], async (sites, dc1, dc2) => {
    const empty = await sites.save(dc1)
    await sites.put(dc1, { 'config/a': '1' })
    await sites.declare()
    await sites.reaches(dc2, 'current')
    sites.setWan(Number.POSITIVE_INFINITY)
    await sites.restore(dc1, empty)
    await sites.declare()
    sites.setWan()
    assert.deepEqual((await sites.reaches(dc2, 'conflict')).Conflicts, [{ Key: 'config/a', Reason: 'extra' }])
    await sites.put(dc1, await sites.keys(dc2))
    await sites.reaches(dc2, 'current')
  }))

test('after a promotion, the former primary ends its locks and expiries, and sets aside what differs', () =>
  inSites([1, 1], async (sites, dc1, dc2) => {
    await sites.put(dc1, { 'config/a': '1' })
    const session = await lock(sites, dc1, 'config/locked', 'held')
    await sites.must(dc1, 'PUT /v1/kv/config/brief?expire-after=100s', 'stays')
    await sites.declare()
    await sites.reaches(dc2, 'current')
    sites.setWan(Number.POSITIVE_INFINITY)
    await sites.put(dc1, { 'config/unsent': '1' })
    const ofFormer = await sites.keys(dc1)
    await dc2.handOver({ primary_datacenter: 'dc2' })
    await sites.reaches(dc2, 'source')
    await sites.put(dc2, { 'config/a': '2' })
    await dc1.handOver({ primary_datacenter: 'dc2' })
    await sites.reaches(dc1, 'behind')
    assert.match(await sites.at(dc1, 'PUT /v1/kv/config/a'), /^400 .*primary datacenter dc2/)
    sites.setWan()
    const [entry] = (await sites.reaches(dc1, 'current')).SetAside
    assert.deepEqual(entry?.Keys, ['config/a', 'config/unsent'])
    await sites.must(dc1, `PUT /v1/session/destroy/${session}`)
    await sites.sleep(100_000)
    assert.deepEqual(await sites.keys(dc1), { 'config/a': '2', 'config/brief': 'stays', 'config/locked': 'held' })
    assert.deepEqual(await setAsideKeys(sites, dc1, entry!.File), ofFormer)
  }))

test('the marks of secret keys arrive with a copy, and outlast a promotion', () =>
  inSites([1, 1], async (sites, dc1, dc2) => {
    const head = (...SecretPrefixes: string[]) => JSON.stringify({ SecretPrefixes })
    // Where a team that owns the prefix can read them.
    const marksIn = async (at: Machine) => {
      const { Entries } = await at.call('KVS.List', { Key: `${INVENTORY_PREFIX}@config.` })
      const keys = (Entries ?? []).map(({ Key, Value }) => ({ name: Key, value: Value, stored: {} }) as Key)
      return secretPrefixesOf(decodeInventories(keys)).sort()
    }
    await sites.put(dc1, { 'config/pin': '1', [headKey('a')]: head('other/'), [headKey('@pay')]: head('config/') })
    await sites.declare()
    await sites.reaches(dc2, 'current')
    assert.equal((await dc2.call('KVS.List', { Key: INVENTORY_PREFIX })).Entries, null)
    // Until the next pull waits at the source.
    await sites.sleep(300)
    await sites.put(dc1, { [headKey('a')]: head('config/pin', 'other/') })
    await sites.sleep(300)
    assert.deepEqual(await marksIn(dc2), ['config/pin'])
    await dc2.handOver({ primary_datacenter: 'dc2' })
    await sites.put(dc1, { [headKey('a')]: head() })
    await dc1.handOver({ primary_datacenter: 'dc2' })
    await sites.reaches(dc1, 'current')
    assert.deepEqual([await marksIn(dc1), await marksIn(dc2)], [['config/pin'], ['config/pin']])
    await sites.put(dc2, { [headKey('b')]: 'damaged' })
    await sites.sleep(2500)
    assert.deepEqual(await marksIn(dc1), ['config/', 'config/pin'])
  }))

test('a promoted datacenter without a complete copy is no source', () =>
  inSites([1, 1, 1], async (sites, dc1, dc2, dc3) => {
    await sites.put(dc1, { 'config/a': '1' })
    await sites.put(dc2, { 'config/own': '1' })
    await sites.declare()
    await sites.reaches(dc2, 'conflict')
    await sites.reaches(dc3, 'current')
    dc1.powerOff()
    for (const server of [dc2, dc3]) await server.handOver({ primary_datacenter: 'dc2' })
    const noSource = /dc2 became the primary without a complete copy/
    assert.match((await sites.reaches(dc2, 'waiting')).Error, noSource)
    await sites.until('the error', async () => noSource.test((await sites.state(dc3))?.Error ?? ''))
    assert.deepEqual(await sites.keys(dc3), { 'config/a': '1' })

    await sites.put(dc2, await sites.keys(dc3))
    await sites.must(dc2, `DELETE /v1/kv-replication/${PREFIX}`)
    await sites.declare(dc2)
    await sites.holds(dc3, { 'config/a': '1', 'config/own': '1' })
  }))
