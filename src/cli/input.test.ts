/** Every command that stores a text file refuses a legacy encoding, and `kv import` checks its whole input first. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, suite, test } from 'node:test'
import { cannedAgent, run } from './canned.suite.ts'

const folder = mkdtempSync(join(tmpdir(), 'proconsul-input-'))
after(() => rmSync(folder, { recursive: true }))
const path = join(folder, 'file')

suite('a Windows-1252 file', () => {
  const files = {
    [`acl policy create -name=p -rules=@${path}`]: '\nkey_prefix "café/" { policy = "deny" }',
    [`acl auth-method create -name=m -type=jwt -config=@${path}`]: '{\n"BoundIssuer": "café"}',
    [`acl token create -templated-policy-file=${path}`]: '{\n"TemplatedPolicy": "café"}',
    [`config write ${path}`]: '{"Kind": "service-defaults",\n"Name": "café"}',
    [`intention create -file ${path}`]: '{\n"SourceName": "café", "DestinationName": "b", "Action": "deny"}',
    [`connect ca set-config -config-file=${path}`]: '{\n"Provider": "café"}',
    [`catalog nodes -filter=@${path}`]: '\nNode == "café"',
    [`kv import @${path}`]: '[\n{"key": "café", "value": ""}]',
  }
  for (const [line, text] of Object.entries(files)) {
    test(`is refused by ${line.split(/ [-@/]/)[0]}`, async () => {
      const { env, requests } = await cannedAgent({})
      writeFileSync(path, text, 'latin1')
      const { code, err } = await run(line.split(' '), { env })
      assert.deepEqual([code, requests], [1, []])
      assert.match(err, /file: line 2: the byte 0xE9 is not valid UTF-8\. Save the text as UTF-8/)
    })
  }
})

suite('kv import', () => {
  const first = '[\n{"key": "a", "value": "aGk=", "note": ["\\",{"]},\n'
  const refused = {
    '{"key": "b",\n"vaule": "aGk="}]': /entry 2: unknown field "vaule", and no "value" \(line 4;/,
    '{"name": "b", "value": ""}]': /entry 2: unknown field "name", and no "key" \(line 3;/,
    '{"key": "b",\n\n"Value": "hello!"}]': /value for key b: illegal base64 data at input byte 5 \(line 5;/,
    '\n{"value": ""}]': /entry 2: key must not be empty \(line 4;/,
    '{"key": "b"}\n{"key": "c"}]': /invalid character '\{' after array element \(line 4\)/,
  }
  for (const [rest, message] of Object.entries(refused)) {
    test(`writes nothing before ${JSON.stringify(rest)}`, async () => {
      const { env, requests } = await cannedAgent({ 'PUT /v1/kv/a': { body: true } })
      const { code, err } = await run(['kv', 'import', '-'], { env, stdin: first + rest })
      assert.deepEqual([code, requests], [1, []])
      assert.match(err, message)
    })
  }

  test('warns once about a misspelled optional field, and tells how far it got', async () => {
    const { env } = await cannedAgent({ 'PUT /v1/kv/a': { body: true } })
    const stdin = '[{"key": "a", "value": "", "flag": 1}, {"key": "b", "value": "", "flag": 1}]'
    const { out, err } = await run(['kv', 'import', '-'], { env, stdin })
    assert.equal(out, 'Imported: a\n')
    assert.match(err, /^Warning: .*"flag" is ignored \(line 1\)\. Did you mean "flags"\?\nError.*\n.*after 1 of 2 keys/)
  })
})
