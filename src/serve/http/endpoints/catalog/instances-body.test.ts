import assert from 'node:assert/strict'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import type { CheckServiceNode } from '../../../../model/catalog/health-methods.ts'
import { node } from '../../../../model/catalog/node.ts'
import { NO_SERVICE } from '../../../../model/catalog/service.ts'
import { withDefaults } from '../../../../model/fields.ts'
import { checkServiceNodesJson } from '../../../../wire/json/rows.ts'
import { zlib } from '../../../../wire/zlib.ts'
import { compressedBody, compressedChunks, type ResponseInParts } from '../../framework/cached-body.ts'
import { setInstancesBody } from './instances-body.ts'

const Node = withDefaults(node, { Node: 'n' })
const instance = (ID: string): CheckServiceNode => ({ Node, Service: { ...NO_SERVICE, ID }, Checks: [] })
const instances = (length: number) => Array.from({ length }, (_, i) => instance(`é${i}`))

function respond(rows: CheckServiceNode[], depth = -1): ResponseInParts {
  const response = { status: 200, headers: [] }
  setInstancesBody(response, rows, depth)
  return response
}

async function gunzipped(response: ResponseInParts): Promise<string> {
  const chunks = compressedChunks(response.body as Iterable<Uint8Array> & object, response)
  return gunzipSync(await buffer(chunks as AsyncIterable<Uint8Array>)).toString()
}

test('the watchers of a large service share its parts, and a change compresses only its own part again', async (t) => {
  const { mock } = t.mock.method(zlib(), 'deflateRaw')
  const rows = instances(1025)
  const changed = rows.with(300, instance('new'))
  for (const [list, parts] of [
    [rows, 5],
    [changed, 1],
    // The last but one part now ends the list.
    [changed.slice(0, 1024), 1],
  ] as const) {
    mock.resetCalls()
    const bodies = await Promise.all([1, 2, 3].map(() => gunzipped(respond(list))))
    for (const body of bodies) assert.equal(body, checkServiceNodesJson(list, -1))
    assert.equal(mock.callCount(), parts)
  }
})

test('a long body is the same when indented, and with a value that is too long for one part', async () => {
  const rows = instances(1001).with(500, instance('x'.repeat(4 << 20)))
  assert.ok((await gunzipped(respond(rows, 0))) === `${checkServiceNodesJson(rows, 0)}\n`)
})

test('watchers that ask at once share the compression of a whole body', async (t) => {
  const { mock } = t.mock.method(zlib(), 'gzip')
  const rows = instances(1000)
  const bodies = await Promise.all([1, 2, 3].map(() => compressedBody(respond(rows).body as Uint8Array)))
  for (const body of bodies) assert.equal(gunzipSync(body).toString(), checkServiceNodesJson(rows, -1))
  assert.equal(mock.callCount(), 1)
})
