/** Which reads of a log are replayed, and how. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { textOfChunks } from '../../base/text/file-text.ts'
import { readLog } from './log.ts'

const ZONE = { datacenter: 'dc1', domains: ['consul.'] }
const http = (url: string) => `[DEBUG] agent.http: Request finished: method=GET url="${url}" from=127.0.0.1:1\n`
const dns = (name: string) => `[DEBUG] agent.dns: request served from client: name=${name} type=A class=IN\n`

test('a read is replayed once, without blocking or credentials, under a label without names', async () => {
  const lines = [
    http('/v1/kv/secret?index=1&token=secret&dc=dc1'),
    http('/v1/kv/secret?index=2&wait=5m'),
    dns('Secret.service.dc1.consul.'),
    '{"@message":"Request finished","method":"GET","url":"/v1/health/service/web?cached\\u0026tag=secret"}',
  ]
  const { questions } = await readLog(lines.join('').match(/.{1,7}/gs)!, ZONE)
  assert.deepEqual(
    questions.map(({ label, url }) => [label, url]),
    [
      ['GET /v1/kv/*', '/v1/kv/secret'],
      ['DNS A *.service', 'secret.service.dc1.consul.'],
      ['GET /v1/health/service/*?tag', '/v1/health/service/web?tag=secret'],
    ],
  )
})

test('a read that changes state, streams or leaves the datacenter is refused', async () => {
  const paths = ['agent/connect/ca/leaf/web', 'agent/monitor', 'snapshot', 'operator/keyring', 'kv/a?dc=dc2']
  const disguised = [
    'kv/../snapshot',
    'kv/%2E%2E%2Fsnapshot',
    'kv/..\\\\snapshot',
    'kv/a?x;index=9',
    `kv/${'a'.repeat(9000)}`,
  ]
  const lines = [
    ...[...paths, ...disguised].map((path) => http(`/v1/${path}`)),
    dns('a.test.'),
    dns('a.service.dc2.consul.'),
  ]
  for (const line of lines) {
    const { questions, refused } = await readLog([line], ZONE)
    assert.deepEqual([questions.length, refused.size], [0, 1], line)
  }
})

test('a log may be saved by PowerShell, Docker or journald', async () => {
  const line = http('/v1/kv/a?index=1')
  const wrapped = [{ log: line }, { MESSAGE: line }].map((each) => Buffer.from(JSON.stringify(each)))
  for (const bytes of [Buffer.from(`\ufeff${line}`, 'utf16le'), ...wrapped]) {
    const { questions } = await readLog(textOfChunks([bytes.subarray(0, 7), bytes.subarray(7)]), ZONE)
    assert.equal(questions[0]?.url, '/v1/kv/a')
  }
})
