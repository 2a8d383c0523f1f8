/** Bugs in applying an entry or in a commit listener, and the procedure of docs/guides/recovery.md, on whole agents. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EntryMarks } from '../../src/agent/raft/entry-marks.ts'
import { Watches } from '../../src/core/store/engine/watch.ts'
import { type Datacenter, inDatacenter } from './agents/datacenter.ts'
import { injectBug, POISON } from './agents/injected-bug.ts'
import type { Machine } from './agents/machine.ts'

const set = (Key: string) => ({ KV: { Verb: 'set', Key } })
const skip = (dc: Datacenter, entry: number, more = '') =>
  dc.send(`POST /v1/operator/raft/skip-entry?entry=${entry}${more}`)

/**
 * Writes `acknowledged`, and then a transaction that fails after its first key.
 * @returns the index in the log's advice
 */
async function poison(dc: Datacenter, response = /^500 .*this write has stalled the server/): Promise<number> {
  await dc.json('PUT /v1/kv/acknowledged')
  assert.match(await dc.send('PUT /v1/txn', [set('half'), set(POISON)]), response)
  const advised = () => /skip-entry -index=(\d+).*injected bug/s.exec(dc.errors.join('\n'))
  await dc.until('a stall', () => advised() !== null)
  return Number(advised()![1])
}

async function expectKeys(dc: Datacenter, servers: Machine[], keys = ['acknowledged', 'writable']): Promise<void> {
  for (const at of servers) {
    const hasKeys = async () => (await dc.send('GET /v1/kv/?keys&stale', '', { at })) === `200 ${JSON.stringify(keys)}`
    await dc.until(`the keys of ${at.name}`, hasKeys)
  }
}

/** A stalled server would forward the read, so none may be left. */
async function expectResumed(dc: Datacenter, servers: Machine[], keys?: string[]): Promise<void> {
  await dc.writable()
  await dc.sleep(1000)
  for (const at of servers) assert.doesNotMatch(await dc.send('GET /v1/agent/self', '', { at }), /stalled/)
  await expectKeys(dc, servers, keys)
}

const newToken = (dc: Datacenter) =>
  dc.json<{ AccessorID: string; SecretID: string }>('PUT /v1/acl/token', { Policies: [{ Name: 'global-management' }] })

async function restart(servers: Machine[]): Promise<void> {
  for (const server of servers) server.crash()
  await Promise.all(servers.map((server) => server.start()))
}

for (const size of [1, 3]) {
  test(`${size} stalled servers serve stale data, also after a restart, and resume without the entry`, (t) =>
    inDatacenter(size, async (dc) => {
      let hasBug = true
      injectBug(t, () => hasBug)
      await dc.json('PUT /v1/catalog/register', { Node: 'n', Address: '10.0.0.1', Service: { Service: 'web' } })
      const { SecretID: token } = await newToken(dc)
      const index = await poison(dc)
      for (let second = 0; second < 40; second++) {
        assert.equal(await dc.lookUp('web.service.consul'), 1)
        await dc.sleep(1000)
      }
      // The client agent resolves this token only now.
      assert.match(await dc.send('GET /v1/agent/members', '', { token }), new RegExp(`\\+stalled-at-${index}:`))
      await restart(dc.servers)
      await expectKeys(dc, [...dc.servers, dc.client])
      assert.equal(await dc.lookUp('web.service.consul'), 1)
      await dc.until('a stream', async () =>
        /^200 .*10.0.0.1/.test(await dc.send('GET /v1/health/service/web?stale&index=1')),
      )
      assert.match(await dc.send('GET /v1/snapshot?stale'), /^200 /)
      assert.match(await dc.send('PUT /v1/kv/refused'), /^500 .*No cluster leader/)

      assert.match(
        await dc.send(`POST /v1/operator/raft/skip-entry?entry=${index}`, '', { token: 'anonymous' }),
        /^403/,
      )
      assert.match(await skip(dc, index - 1), new RegExp(`^500 .* is stalled at entry ${index}$`))
      for (const response of await Promise.all([skip(dc, index), skip(dc, index)]))
        assert.match(response, /^200 {"Skipped":true/)
      // Neither a fixed version nor a new server may apply it.
      hasBug = false
      await restart(dc.servers.slice(1))
      const added = dc.add('added', { server: true })
      await added.start()
      await expectResumed(dc, [...dc.servers, added])
      await restart(dc.servers)
      await expectResumed(dc, dc.servers)
    }))
}

test('the entry can be skipped at once, without a restart', (t) =>
  inDatacenter(3, async (dc) => {
    injectBug(t)
    assert.match(await skip(dc, await poison(dc)), /^200 {"Skipped":true/)
    await expectResumed(dc, dc.servers)
  }))

test('a fixed version applies an entry that was not skipped', (t) =>
  inDatacenter(1, async (dc) => {
    let hasBug = true
    injectBug(t, () => hasBug)
    await poison(dc)
    hasBug = false
    await restart(dc.servers)
    await expectResumed(dc, dc.servers, ['acknowledged', 'half', POISON, 'writable'])
  }))

test('if one server has applied the entry, the others take its state', (t) =>
  inDatacenter(3, async (dc) => {
    let attempts = 0
    injectBug(t, () => [2, 3].includes(++attempts))
    const leader = await dc.leader()
    const index = await poison(dc, /^200 /)
    await dc.json('PUT /v1/kv/later')
    await dc.sleep(1000)
    for (const at of dc.servers) assert.match(await dc.send('GET /v1/snapshot?stale', '', { at }), /later/)
    // It has acknowledged the entry, although it has not replayed it yet.
    await restart([leader])
    assert.match(await skip(dc, index), new RegExp(`^200 {"Skipped":false,"AppliedBy":"${leader.name}"`))
    const keys = ['acknowledged', 'half', 'later', POISON, 'writable']
    await expectResumed(dc, dc.servers, keys)
    const followers = dc.servers.filter((each) => each !== leader)
    leader.crash()
    await restart(followers)
    await expectResumed(dc, followers, keys)
  }))

test('stalled servers without a leader do not hand out a token that was deleted after the entry', (t) =>
  inDatacenter(3, async (dc) => {
    let attempts = 0
    injectBug(t, () => ++attempts > 1)
    const [leader, { AccessorID, SecretID: token }] = [await dc.leader(), await newToken(dc)]
    await poison(dc, /^200 /)
    await dc.json(`DELETE /v1/acl/token/${AccessorID}`)
    await dc.sleep(1000)
    leader.crash()
    await dc.sleep(20_000)
    assert.match(await dc.send('GET /v1/agent/self', '', { token }), /^403 /)
  }))

for (const isLost of [false, true]) {
  test(`a server that is down must ${isLost ? 'be declared lost' : 'return'} before the others skip`, (t) =>
    inDatacenter(3, async (dc) => {
      injectBug(t)
      const leader = await dc.leader()
      const down = dc.servers.find((each) => each !== leader)!
      down.crash()
      await dc.writable()
      const index = await poison(dc)
      assert.match(await skip(dc, index), new RegExp(`^500 .*server "${down.name}".*-lost-server`))
      assert.match(await skip(dc, index, `&lost-server=${leader.name}`), /^500 .*is not lost/)
      if (!isLost) await down.start()
      assert.match(await skip(dc, index, isLost ? `&lost-server=${down.name}` : ''), /^200 {"Skipped":true/)
      await expectResumed(
        dc,
        dc.servers.filter((each) => !isLost || each !== down),
      )
    }))
}

test('a skip that a crash interrupts is completed by the next, and a fixed version waits for it', (t) =>
  inDatacenter(3, async (dc) => {
    let hasBug = true
    injectBug(t, () => hasBug)
    const index = await poison(dc)
    const { advance } = EntryMarks.prototype
    let skips = 0
    const failing = t.mock.method(
      EntryMarks.prototype,
      'advance',
      function (this: EntryMarks, ...args: Parameters<typeof advance>) {
        return args[1] === 'skipped' && ++skips > 1 ? Promise.reject(new Error('no power')) : advance.apply(this, args)
      },
    )
    assert.match(await skip(dc, index), /^500 .*some servers have not skipped the entry yet/)
    failing.mock.restore()
    hasBug = false
    await restart(dc.servers)
    await dc.writable()
    assert.match(dc.errors.join('\n'), /is held by an unfinished skip/)
    assert.match(await skip(dc, index), /^200 {"Skipped":true/)
    await expectResumed(dc, dc.servers)
  }))

test('a token is revoked although notifying its watchers throws', (t) =>
  inDatacenter(1, async (dc) => {
    const { AccessorID, SecretID: token } = await newToken(dc)
    const blocked = dc.machines.map((at) => dc.send('GET /v1/kv/a?index=9999', '', { at, token }))
    await dc.sleep(1000)
    const failing = t.mock.method(Watches.prototype, 'touch', () => assert.fail('injected bug'))
    await dc.json(`DELETE /v1/acl/token/${AccessorID}`)
    const { ID } = await dc.json<{ ID: string }>('PUT /v1/session/create', { TTL: '10s', Node: 's1' })
    failing.mock.restore()
    for (const response of blocked) assert.match(String(await Promise.race([response, dc.sleep(2000)])), /^403 /)
    assert.match(dc.errors.join('\n'), /a listener of the state failed.*injected bug/s)
    await dc.until('the session expires', async () => (await dc.send(`GET /v1/session/info/${ID}`)) === '200 []')
  }))
