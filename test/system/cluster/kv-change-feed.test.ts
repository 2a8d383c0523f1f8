/** The change feed across the loss of the leader. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect, type KVVersion } from '../../../src/api/index.ts'
import { MANAGEMENT, type SecuredAgent, secured } from '../../support/secured.ts'

const KEYS = ['feed/a', 'feed/b', 'feed/c']
const show = ({ ModifyIndex, Key, Value }: KVVersion) => `${ModifyIndex} ${Key}=${Buffer.from(Value)}`
const clientOf = ({ ports }: SecuredAgent) => connect({ address: `http://127.0.0.1:${ports.http}`, token: MANAGEMENT })

test('a feed has each change exactly once although the leader is killed', { timeout: 300_000 }, async (t) => {
  const cluster = secured()
  const stopped = new AbortController()
  t.after(() => {
    stopped.abort()
    return cluster.stop()
  })
  const first = await cluster.start({ kind: 'ours', name: 's1', server: true, expect: 3 })
  const join = (name: string, server: boolean) => cluster.start({ kind: 'ours', name, server, expect: 3, lan: [first] })
  const [client, ...others] = await Promise.all([join('client', false), join('s2', true), join('s3', true)])
  const { kv } = clientOf(client)
  const persist = (what: string, run: () => Promise<unknown>) => cluster.until(what, () => run().then(() => true))
  await cluster.until('three voters', async () => {
    const { Servers } = await client.must<{ Servers: { Voter: boolean }[] }>('GET', '/v1/operator/raft/configuration')
    return Servers.filter(({ Voter }) => Voter).length === 3
  })
  await persist('retention is set', () => kv.retention.set('feed/', { versions: 10_000 }))
  let after = 0
  await persist('the start is known', async () => {
    after = (await kv.retention.list()).value[0]!.OldestIndex
  })

  const feeds = [false, true].map(async (stale) => {
    const seen: string[] = []
    for await (const change of kv.changes('feed/', { after, stale, signal: stopped.signal })) {
      if (change.Key === 'feed/end') break
      seen.push(show(change))
    }
    return seen
  })
  let round = 0
  const write = () => {
    const Value = btoa(String(++round))
    return client.must(
      'PUT',
      '/v1/txn',
      KEYS.map((Key) => ({ KV: { Verb: 'set', Key, Value } })),
    )
  }
  async function writeSome(): Promise<void> {
    for (let n = 0; n < 20; n++) await persist('a write succeeds', write)
  }
  await writeSome()
  let leader: SecuredAgent | undefined
  await cluster.until('the leader is known', async () => {
    const address = await client.must<string>('GET', '/v1/status/leader')
    leader = [first, ...others].find(({ ports }) => address.endsWith(`:${ports.server}`))
    return leader !== undefined
  })
  await Promise.all([writeSome(), leader!.agent.kill()])
  await persist('the last write succeeds', () => kv.put('feed/end', ''))

  let versions: KVVersion[] = []
  await persist('the history is read', async () => {
    versions = (await Promise.all(KEYS.map((key) => kv.history(key)))).flatMap(({ value }) => value)
  })
  const expected = versions.sort((a, b) => a.ModifyIndex - b.ModifyIndex).map(show)
  assert.ok(expected.length >= 40 * KEYS.length)
  assert.deepEqual(await Promise.all(feeds), [expected, expected])
})
