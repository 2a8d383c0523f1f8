import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TopReport } from '../../model/cluster/top.ts'
import { cannedAgent, run } from '../canned.suite.ts'

const USAGE = { Requests: 1200, MainThreadMs: 1500, WorkerMs: 0, BytesIn: 0, BytesOut: 3 << 20, Watches: 2 }
const REPORT: TopReport = {
  Callers: [{ Node: '', Accessor: 'ann', Description: 'a\n\x1b[2J\x9b', Address: '', Method: 'RPC KVS.Get', ...USAGE }],
  Total: USAGE,
  Agents: [
    { Node: 'a', WindowSeconds: 42, Error: '' },
    { Node: 'b\x1b', WindowSeconds: 0, Error: 'old' },
  ],
}
const { env } = await cannedAgent({
  'GET /v1/operator/top?group-by=accessor%2Cmethod&limit=20&sort=time': { body: REPORT },
})
const top = (...args: string[]) =>
  run(['operator', 'top', '-group-by=method,accessor', ...args], { env, isTerminal: true })

test('prints a table, and escapes control characters on a terminal', async () => {
  assert.deepEqual(await top(), {
    code: 0,
    out: String.raw`Callers of a in the last 42 s

Accessor  Method       Requests  Main thread  In   Out    Watches  Description
ann       RPC KVS.Get  1200      1.50 s       0 B  3 MiB  2        a\n\u001b[2J\u009b
Total                  1200      1.50 s       0 B  3 MiB  2
`,
    err: 'b\\u001b is not reporting: old\n',
  })
  const { out } = await top('-format=json')
  assert.deepEqual(JSON.parse(out), REPORT)
  assert.doesNotMatch(out, /[^\n -~]/)
})

test('refuses invalid options', async () => {
  for (const args of [['-sort=x'], ['-group-by=x'], ['-limit=0'], ['-format=x'], ['-local', '-node=a'], ['extra']]) {
    const { code, out, err } = await top(...args)
    assert.deepEqual([code, out], [1, ''])
    assert.doesNotMatch(err, /Error listing/)
  }
})
