/** A restore lowers indexes, and the views and the cache of Consul's client agent wake watchers only for a higher one. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { connect } from '../../../src/api/index.ts'
import { runCommand } from '../../support/process.ts'
import { MANAGEMENT, missing, secured } from '../../support/secured.ts'

test("a Consul client agent's blocking query returns when a restore or a recovery removes an instance", {
  skip: missing('1.16.4'),
  timeout: 240_000,
}, async (t) => {
  const all = secured()
  t.after(() => all.stop())
  const server = await all.start({ kind: 'ours', name: 'server', server: true })
  const client = await all.start({ kind: '1.16.4', name: 'client', lan: [server] })
  const { snapshot } = connect({ address: `http://127.0.0.1:${server.ports.http}`, token: MANAGEMENT })
  const register = (Node: string) =>
    client.must<boolean>('PUT', '/v1/catalog/register', { Node, Address: '10.0.0.1', Service: { Service: 'db' } })
  await all.until('the client reaches a leader', () => register('one'))
  const saved = await buffer((await snapshot.save()).archive)
  await register('two')

  /** A query that waits out its 10 minutes fails the test by its timeout. */
  function watch(path: string, backend: string): () => Promise<string[]> {
    let index = '1'
    return async () => {
      const { headers, body } = await client.request('GET', `/v1/${path}&index=${index}&wait=10m`)
      assert.equal(headers['x-consul-query-backend'], backend)
      index = String(headers['x-consul-index'])
      return (JSON.parse(body) as { Node: { Node: string } }[]).map(({ Node }) => Node.Node)
    }
  }
  // Consul does not stream a result that is sorted by distance, and reads it through its cache.
  const watches = [
    watch('health/service/db?stale', 'streaming'),
    watch('health/service/db?cached&near=one', 'blocking-query'),
  ]
  async function expectNext(nodes: string[]): Promise<void> {
    for (const next of watches) assert.deepEqual((await next()).sort(), nodes)
  }
  await expectNext(['one', 'two'])
  await snapshot.restore(Readable.from(saved))
  await expectNext(['one'])
  await register('three')
  await expectNext(['one', 'three'])

  await server.agent.kill()
  const file = join(all.folder, 'saved.snap')
  writeFileSync(file, saved)
  assert.equal((await runCommand(['snapshot', 'restore', `-data-dir=${join(all.folder, 'new')}`, file])).code, 0)
  await all.start({ kind: 'ours', name: 'server', server: true, home: 'new', after: server, lan: [client] })
  await all.until('the client reaches the new leader', () => client.must<boolean>('PUT', '/v1/kv/a', ''))
  for (const next of watches) await all.until('the recovered state', async () => (await next()).join() === 'one')
})
