/** A client agent does no work on a result that has not changed, and sees each change at once. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import zlib from 'node:zlib'
import { METHOD_CODECS } from '../../../src/wire/rpc/methods.ts'
import { startAgent } from '../../support/checked-agent.ts'
import { freePorts } from '../../support/process.ts'

const READS = [
  ['KVS.Get', 'kv/a'],
  ['KVS.List', 'kv/?recurse'],
  ['Health.ServiceNodes', 'health/service/web?passing'],
  ['Catalog.ServiceNodes', 'catalog/service/web?consistent'],
  ['Catalog.ListServices', 'catalog/services'],
] as const

test('an unchanged result is not encoded, decoded or compressed again', { timeout: 120_000 }, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-unchanged-'))
  const { serfLan } = await freePorts()
  const server = await startAgent({
    config: { node_name: 'server', ports: { http: 0, dns: -1, server: 0, serf_lan: serfLan, serf_wan: -1 } },
  })
  const agents = [server]
  t.after(async () => {
    await Promise.all(agents.map((agent) => agent.stop()))
    rmSync(folder, { recursive: true, force: true })
  })
  await server.ready
  const client = await startAgent({
    config: {
      node_name: 'client',
      bind_addr: '127.0.0.1',
      data_dir: folder,
      start_join: [`127.0.0.1:${serfLan}`],
      ports: { http: 0, dns: -1, serf_lan: 0 },
    },
  })
  agents.push(client)
  await client.ready

  const put = (path: string, body: string) => fetch(`${server.http}/v1/${path}`, { method: 'PUT', body })
  async function get(origin: string, path: string): Promise<string> {
    // A dev server always indents its responses.
    const response = await fetch(`${origin}/v1/${path}${path.includes('?') ? '&' : '?'}pretty`)
    assert.equal(response.headers.get('content-encoding'), 'gzip')
    return response.text()
  }

  const gzip = t.mock.method(zlib, 'gzipSync').mock
  for (const text of ['old', 'new'].map((word) => word.repeat(600))) {
    await put('kv/a', text)
    const Service = { Service: 'web', Tags: [text] }
    await put('catalog/register', JSON.stringify({ Node: 'n', Address: '10.0.0.1', Service }))
    for (const [method, path] of READS) {
      const expected = await get(server.http, path)
      const { reply } = METHOD_CODECS[method]
      const steps = [t.mock.method(reply, 'write').mock, t.mock.method(reply, 'read').mock, gzip]
      const counts = () => steps.map((step) => step.callCount())
      gzip.resetCalls()
      for (let n = 0; n < 2; n++) assert.equal(await get(client.http, path), expected)
      const before = counts()
      assert.ok(!before.includes(0), path)
      assert.equal(await get(client.http, path), expected)
      assert.deepEqual(counts(), before, path)
    }
  }
})
