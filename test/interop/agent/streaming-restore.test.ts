/** A restore lowers indexes, and the views of Consul's client agent wake their watchers only for a higher one. */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { connect } from '../../../src/api/index.ts'
import { MANAGEMENT, missing, secured } from '../../support/secured.ts'

test("a Consul client agent's blocking query returns when a restore removes an instance", {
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

  let index = 1
  async function next(): Promise<string[]> {
    const { headers, body } = await client.request('GET', `/v1/health/service/db?index=${index}&wait=30s`)
    assert.equal(headers['x-consul-query-backend'], 'streaming')
    assert.ok(Number(headers['x-consul-index']) > index, 'the query has timed out')
    index = Number(headers['x-consul-index'])
    return (JSON.parse(body) as { Node: { Node: string } }[]).map(({ Node }) => Node.Node)
  }
  assert.deepEqual(await next(), ['one', 'two'])
  await snapshot.restore(Readable.from(saved))
  assert.deepEqual(await next(), ['one'])
  await register('three')
  assert.deepEqual(await next(), ['one', 'three'])
})
