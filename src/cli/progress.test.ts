import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { run } from './canned.suite.ts'
import { makeStatusLine } from './status-line.ts'

const folder = mkdtempSync(join(tmpdir(), 'proconsul-progress-'))
after(() => rmSync(folder, { recursive: true }))
const file = join(folder, 'state.snap')
writeFileSync(file, 'x')

const PAIR = '{"Key":"a","Flags":0,"Value":null}'
const CASES: [argv: string[], begun: string, expected: RegExp][] = [
  [['snapshot', 'save', `${file}.new`], 'x'.repeat(2048), /^Saving: 2 KiB \(\d+s\)$/],
  [['snapshot', 'restore', file], '', /^Restoring: waiting for the servers/],
  [['kv', 'export', '-stale'], `[${PAIR},${PAIR},`, /^Exporting: [12] keys?/],
  [['kv', 'import', '[{"key":"a"},{"key":"b"}]'], '', /^Importing: 0 of 2 keys/],
]
for (const [argv, begun, expected] of CASES) {
  test(`${argv[0]} ${argv[1]} shows its progress, and removes it`, async (t) => {
    let held: ServerResponse | undefined
    const server = createServer((request, response) => {
      held = response
      request.resume()
      response.write(begun)
    }).listen(0, '127.0.0.1')
    t.after(() => server.close())
    await once(server, 'listening')
    const shown: string[] = []
    await run(argv, {
      env: { CONSUL_HTTP_ADDR: `127.0.0.1:${(server.address() as AddressInfo).port}` },
      status(text) {
        shown.push(text)
        if (expected.test(text)) held?.destroy()
      },
    })
    assert.ok(shown.some((text) => expected.test(text)))
    assert.equal(shown.at(-1), '')
  })
}

test('the status line gives way to other output, and never overwrites an unfinished row', () => {
  let written = ''
  const line = makeStatusLine((text) => {
    written += text
  })
  line.show('long')
  line.show('ab')
  line.before(Buffer.from('to a file'), false)
  assert.equal(written, '\rlong\rab  ')
  written = ''
  line.before(Buffer.from('[{'), true)
  line.show('hidden')
  line.before(Buffer.from('}]\n'), true)
  line.show('c')
  assert.equal(written, '\r  \r\rc')
})
