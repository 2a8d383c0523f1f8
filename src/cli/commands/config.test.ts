/** `consul config`: parsing entry files, and the requests sent for them. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { cannedAgent, run } from '../canned.suite.ts'

const folder = mkdtempSync(join(tmpdir(), 'proconsul-config-'))
after(() => rmSync(folder, { recursive: true }))
const agent = await cannedAgent({
  'PUT /v1/config': { body: 'true' },
  'DELETE /v1/config/mesh/mesh': { body: '{}' },
  'DELETE /v1/config/service-defaults/web?cas=7': { body: 'false' },
})
const config = (...argv: string[]) => run(['config', ...argv], { env: agent.env })
const file = (name: string, text: string) => {
  writeFileSync(join(folder, name), text)
  return join(folder, name)
}
const written = async (name: string, text: string) => {
  const { code, err } = await config('write', file(name, text))
  assert.deepEqual([code, err], [0, ''])
  return JSON.parse(agent.requests.at(-1)!.body)
}

test('JSON keeps booleans in lists, and the last of duplicate keys wins', async () => {
  const text = '{"Kind":"proxy-defaults","Name":"global","Config":{"a":1},"Config":{"list":[true,false],"deep":[[1]]}}'
  const Config = { list: [true, false], deep: [[1]] }
  assert.deepEqual(await written('a.json', text), { Kind: 'proxy-defaults', Name: 'global', Config })
})

test('trailing text after the entry is rejected and nothing is written', async () => {
  const one = '{"Kind":"service-defaults","Name":"web"}'
  const before = agent.requests.length
  for (const [name, rest] of ['}', one, 'x'].entries()) {
    const { code, err } = await config('write', file(`${name}.json`, `${one}\n${rest}`))
    assert.equal(code, 1)
    assert.match(err, /^Failed to decode config entry input: /)
  }
  assert.equal(agent.requests.length, before)
})

test('HCL supports repeated blocks and lowercase keys', async () => {
  const text = 'kind = "service-intentions"\nname = "db"\nSources { Name = "a" }\nSources { Name = "b" }'
  const Sources = [{ Name: 'a' }, { Name: 'b' }]
  assert.deepEqual(await written('b.hcl', text), { Kind: 'service-intentions', Name: 'db', Sources })
})

test('deletes by file, and honors -cas', async () => {
  const mesh = file('mesh.hcl', 'Kind = "mesh"\nTransparentProxy { MeshDestinationsOnly = true }')
  assert.equal((await config('write', mesh)).out, 'Config entry written: mesh/mesh\n')
  assert.equal((await config('delete', '-filename', mesh)).out, 'Config entry deleted: mesh/mesh\n')
  const web = ['delete', '-kind=service-defaults', '-name=web']
  const late = await config(...web, '-cas', '-modify-index=7')
  assert.deepEqual([late.code, late.err], [1, 'Config entry not deleted: service-defaults/web\n'])
  assert.equal((await config(...web, '-cas')).err, 'Must specify a -modify-index greater than 0 with -cas\n')
  assert.equal((await config(...web, '-filename', mesh)).err, "filename can't be used with kind or name\n")
})
