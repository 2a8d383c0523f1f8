/** Tests how `consul acl set-agent-token` reads its token, and the warnings of `consul acl policy`. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { cannedAgent, run } from '../canned.suite.ts'

const SECRET = '11111111-2222-4333-8444-555555555555'

test('set-agent-token drops the line ending of a file or of stdin', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-token-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'token')
  const { env, requests } = await cannedAgent({ 'PUT /v1/agent/token/agent': {} })
  for (const text of [SECRET, `${SECRET}\n`, `${SECRET}\r\n`]) {
    writeFileSync(file, text)
    for (const source of [`@${file}`, '-']) {
      assert.equal((await run(['acl', 'set-agent-token', 'agent', source], { env, stdin: text })).code, 0)
      assert.deepEqual(JSON.parse(requests.at(-1)!.body), { Token: SECRET })
    }
  }
})

test('policy commands warn about a misspelled rule, and still do their work', async () => {
  const policy = { ID: SECRET, Name: 'app', Rules: 'operator = "read"\nkey_prefx "app/" { policy = "read" }' }
  const { env } = await cannedAgent({
    'PUT /v1/acl/policy': { body: policy },
    [`PUT /v1/acl/policy/${SECRET}`]: { body: policy },
    [`GET /v1/acl/policy/${SECRET}`]: { body: policy },
  })
  const warning =
    'Warning: line 2 of the rules: "key_prefx" is unknown here, and has no effect. Did you mean "key_prefix"?\n'
  for (const args of [
    ['create', '-name=app', `-rules=${policy.Rules}`],
    ['update', `-id=${SECRET}`],
    ['read', `-id=${SECRET}`],
  ]) {
    const { code, out, err } = await run(['acl', 'policy', ...args, '-format=json'], { env })
    assert.deepEqual([code, JSON.parse(out).Name, err], [0, 'app', warning])
  }
})
