/** Large bodies that are decoded in time slices: fairness, ordering and client disconnects. */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { makeTestHttpApi, type TestHttpApi } from '../../../../test/support/http-api.ts'
import { SLICE_MS } from '../../../host/scheduler.ts'

const VALUES = 10_000

function body(name: string): string {
  const NodeMeta = Object.fromEntries(Array.from({ length: VALUES }, (_, i) => [`key ${i}`, `value ${i} of ${name}`]))
  return JSON.stringify({ Node: name, Address: '10.0.0.1', NodeMeta })
}

/** Which nodes were registered, in order. */
function registered({ calls }: TestHttpApi): unknown[] {
  return calls.filter(({ method }) => method === 'Catalog.Register').map(({ args }) => args.Node)
}

const put = (api: TestHttpApi, text: string, onGone?: (run: () => void) => void) =>
  api.request('PUT', '/v1/catalog/register', { body: text, ...(onGone === undefined ? {} : { onGone }) })

suite('large bodies', () => {
  test('other requests are served between the slices of a large body', async () => {
    // Each step fills a time slice.
    let now = 0
    const api = makeTestHttpApi({ now: () => (now += SLICE_MS) })
    const large = put(api, body('large'))
    for (let i = 0; i < 5; i++) {
      const small = await put(api, JSON.stringify({ Node: `small ${i}`, Address: '10.0.0.2' }))
      assert.equal(small.status, 200)
      await new Promise((resolve) => setImmediate(resolve))
    }
    assert.equal((await large).status, 200)
    assert.deepEqual(registered(api), ['small 0', 'small 1', 'small 2', 'small 3', 'small 4', 'large'])
    const { NodeMeta } = api.calls.at(-1)!.args as { NodeMeta: Record<string, string> }
    assert.equal(Object.keys(NodeMeta).length, VALUES)
    assert.equal(NodeMeta['key 9999'], 'value 9999 of large')
  })

  test('are decoded in order, also after a malformed or abandoned one', async () => {
    const api = makeTestHttpApi()
    let leave = () => {}
    const responses = await Promise.all([
      put(api, body('first')),
      put(api, body('malformed').slice(0, -1)),
      put(api, body('gone'), (run) => {
        leave = run
        leave()
      }),
      put(api, body('last')),
    ])
    assert.deepEqual(
      responses.map(({ status }) => status),
      [200, 400, 400, 200],
    )
    assert.equal(responses[1]!.text, 'Request decode failed: unexpected EOF')
    assert.deepEqual(registered(api), ['first', 'last'])
  })

  test('report a late error exactly as a small body does', async () => {
    const api = makeTestHttpApi()
    const large = body('x').slice(0, -1)
    for (const end of [',"Zzz":1}', ',"SkipNodeUpdate":"x"}', ',"NodeMeta":{"a":1}}', 'x', ',}']) {
      const small = `{"Node":"x"${end}`
      const [one, other] = [await put(api, `${large}${end}`), await put(api, small)]
      assert.deepEqual([one.status, one.text], [other.status, other.text], end)
      assert.equal(one.status, 400, end)
    }
  })
})
