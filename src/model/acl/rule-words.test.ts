/** Finds the words of ACL rules that the parser ignores, and no others. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NAMED, UNNAMED, unknownRuleWords } from './rule-words.ts'

const found = (rules: string) => unknownRuleWords(rules).map(({ line, word, likely }) => `${line} ${word} ${likely}`)

test('valid rules have no unknown words, whatever their labels, case and syntax', () => {
  for (const rules of [
    '',
    UNNAMED.map((resource) => `${resource} = "read"`).join('\n'),
    NAMED.map((resource) => `${resource} "x" { policy = "read" }\n${resource}_prefix "" { policy = "read" }`).join(
      '\n',
    ),
    'Service "key_prefx" { POLICY = "read", intentions = "read" } # key_prefx "a" {}',
    'key { "a" { policy = "read" } }',
    'key = { a = { policy = "read" } }',
    '{"key_prefix": {"a": {"policy": "read"}}, "service": [{"web": [{"policy": "read", "intentions": "deny"}]}]}',
    'key_prefx "a syntax error',
  ])
    assert.deepEqual(found(rules), [], rules)
})

test('names each ignored word with its line and the likely one', () => {
  const hcl = `key_prefx "app/" { polcy = "read" }
    operater = "read"
    service_prefix "" {
      policy = "read"
      intention = "deny"
    }
    key "a" { policy = "read", intentions = "deny" }
    node { "n" { polciy = "read" } }
    namespace "team" { key "a" { policy = "read" } }`
  assert.deepEqual(found(hcl), [
    '1 key_prefx key_prefix',
    '2 operater operator',
    '5 intention intentions',
    '7 intentions undefined',
    '8 polciy policy',
    '9 namespace undefined',
  ])
  const json = `{"services": {"a": {"policy": "read"}, "b": {"policy": "read"}},
    "service": [{"web": [{"policy": "read", "intensions": "deny"}]}]}`
  assert.deepEqual(found(json), ['1 services service', '2 intensions intentions'])
  assert.equal(found('keys "a" {}\n'.repeat(1000)).length, 20)
})
