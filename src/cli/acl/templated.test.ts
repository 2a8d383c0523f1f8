import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { HclError } from '../../base/hcl/hcl.ts'
import { cannedAgent, run } from '../canned.suite.ts'
import type { Io } from '../command-types.ts'
import { CommandError } from './errors.ts'
import { parseTemplatedFile, updatedTemplates } from './templated.ts'

const service = (Name: string) => ({ TemplateName: 'builtin/service', TemplateVariables: { Name } })
const DNS = { TemplateName: 'builtin/dns' }

test('a file lists templated policies in HCL or JSON', () => {
  for (const text of [
    'TemplatedPolicy "builtin/service" { Name = "a" }\nTemplatedPolicy "builtin/service" { name = "b" }\nTemplatedPolicy "builtin/dns" {}',
    '{"TemplatedPolicy": {"builtin/service": [{"Name": "a"}, {"Name": "b"}], "builtin/dns": {}}}',
    '{"TemplatedPolicy": {"builtin/service": [{"Name": "a"}, {"Name": "b"}], "builtin/dns": []}}',
  ]) {
    assert.deepEqual(parseTemplatedFile(text), [service('a'), service('b'), DNS], text)
  }
})

test('an invalid file is refused with the reason', async () => {
  assert.throws(() => parseTemplatedFile(''), /no TemplatedPolicy block/)
  assert.throws(() => parseTemplatedFile('Policy "a" {}'), /unknown key "Policy"/)
  assert.throws(() => parseTemplatedFile('TemplatedPolicy = "a"'), /must be a block/)
  assert.throws(() => parseTemplatedFile('TemplatedPolicy "a" { Name = 1 }'), /must be a string/)
  assert.throws(() => parseTemplatedFile('TemplatedPolicy "a" { Port = "1" }'), /Unknown template variable "Port"/)
  const piece = fc.constantFrom('TemplatedPolicy ', '"a" ', '{', '}', '[', ']', 'Name ', '= ', '1 ', '\n', ',')
  await fc.assert(
    fc.property(fc.string({ unit: piece, maxLength: 9 }), (text) => {
      try {
        parseTemplatedFile(`TemplatedPolicy ${text}`)
      } catch (error) {
        assert.ok(error instanceof CommandError || error instanceof HclError, String(error))
      }
    }),
    { seed: 1, numRuns: 2000 },
  )
})

test('an update keeps, extends or replaces the entries', () => {
  const update = (flags: Parameters<typeof updatedTemplates>[1]) => updatedTemplates({} as Io, flags, [DNS])
  assert.deepEqual(update({}), [DNS])
  assert.deepEqual(update({ 'append-templated-policy': 'builtin/service', var: ['name:a'] }), [DNS, service('a')])
  assert.deepEqual(update({ 'replace-templated-policy': 'builtin/service', var: ['Name:a'] }), [service('a')])
  assert.throws(
    () => update({ 'append-templated-policy': 'a', 'replace-templated-policy-file': 'b' }),
    /Cannot combine/,
  )
  assert.throws(() => update({ var: ['name:a'] }), /-var requires/)
  assert.throws(() => update({ 'append-templated-policy': 'a', var: ['name'] }), /Malformed -var/)
  assert.throws(() => update({ 'append-templated-policy': 'a', var: ['name:a', 'name:b'] }), /more than once/)
})

test('a write without entries omits the field, which older agents refuse', async () => {
  const ID = '00000000-0000-4000-8000-000000000001'
  const stored = (path: string) => ({ [`GET ${path}`]: { body: { ID, AccessorID: ID, Name: 'r' } } })
  const { env, requests } = await cannedAgent({ ...stored(`/v1/acl/token/${ID}`), ...stored(`/v1/acl/role/${ID}`) })
  const commands = [
    ['token', 'create'],
    ['token', 'update', `-accessor-id=${ID}`],
    ['role', 'create', '-name=r'],
    ['role', 'update', `-id=${ID}`],
    ['role', 'update', `-id=${ID}`, '-name=r', '-no-merge'],
  ]
  for (const args of commands) await run(['acl', ...args, '-service-identity=web'], { env })
  const writes = requests.filter(({ method }) => method === 'PUT')
  assert.equal(writes.length, commands.length)
  for (const { body } of writes) assert.doesNotMatch(body, /TemplatedPolicies/)
})
