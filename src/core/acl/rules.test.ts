import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { drain } from '../../base/slices.ts'
import { ConsulError } from '../../model/errors.ts'
import { parseRules, validateNewRules } from './rules.ts'

suite('parseRules', () => {
  test('parses HCL and JSON to the same rules', () => {
    const hcl = `
      acl = "read"
      key_prefix "app/" { policy = "list" }
      key "app/secret" { policy = "deny" }
      service "web" { policy = "write" intentions = "read" }
      operator = "write"`
    const json = JSON.stringify({
      acl: 'read',
      key_prefix: { 'app/': { policy: 'list' } },
      key: { 'app/secret': { policy: 'deny' } },
      service: { web: { policy: 'write', intentions: 'read' } },
      operator: 'write',
    })
    const rules = [
      { resource: 'acl', prefix: true, name: '', level: 'read' },
      { resource: 'operator', prefix: true, name: '', level: 'write' },
      { resource: 'key', prefix: false, name: 'app/secret', level: 'deny' },
      { resource: 'key', prefix: true, name: 'app/', level: 'list' },
      { resource: 'service', prefix: false, name: 'web', level: 'write' },
      { resource: 'intention', prefix: false, name: 'web', level: 'read' },
    ]
    assert.deepEqual(parseRules(hcl), rules)
    assert.deepEqual(parseRules(json), rules)
  })

  test('accepts empty rules, repeated blocks, upper case and unknown blocks', () => {
    assert.deepEqual(parseRules(''), [])
    assert.deepEqual(parseRules('namespace "x" { policy = "read" }'), [])
    const twice = parseRules('NODE "a" { Policy = "READ" }\nnode "a" { policy = "write" }')
    assert.deepEqual(new Set(twice.map(({ level }) => level)), new Set(['read', 'write']))
  })

  for (const [rules, expectedError] of [
    ['key "a" { policy = "all" }', /Invalid key policy: "all" for "a"/],
    ['key "a" { }', /Invalid key policy: "" for "a"/],
    ['node_prefix "" { policy = "list" }', /Invalid node_prefix policy: "list" for ""/],
    ['service "web" { policy = "read" intentions = "x" }', /Invalid service intentions policy: "x" for "web"/],
    ['operator = "list"', /Invalid operator policy: "list"/],
    ['key "a" {', /Failed to parse ACL rules: .*1:/],
    ['acl = ["read"]', /Invalid acl policy/],
    ['key "a" { policy = ["read"] }', /Invalid key policy/],
    ['{"key":{"a":"read"}}', /Invalid key policy: "" for "a"/],
    ['key { a = [["read"]] }', /key must be a block/],
    ['key = "read"', /Failed to parse ACL rules: key must be a block/],
  ] as const) {
    test(`rejects ${rules}`, () => {
      assert.throws(
        () => parseRules(rules),
        (error) => error instanceof ConsulError && expectedError.test(error.message),
      )
    })
  }

  test('ignores formatting, comments and line endings', async () => {
    const name = fc.string({ unit: fc.constantFrom('a', 'é', '/', ' ', '-', '"', '\\'), maxLength: 4 })
    const rule = fc.record({
      block: fc.constantFrom('key', 'key_prefix', 'node', 'service_prefix', 'session'),
      name,
      policy: fc.constantFrom('read', 'write', 'deny'),
    })
    const quoted = (text: string) => `"${text.replace(/["\\]/g, '\\$&')}"`
    const ofName = (each: { block: string; name: string }) => `${each.block} ${each.name}`
    await fc.assert(
      fc.property(fc.uniqueArray(rule, { selector: ofName }), (rules) => {
        const hcl = rules
          .map((each) => `${each.block} ${quoted(each.name)} {\n  policy = "${each.policy}"\n}`)
          .join('\n')
        const blocks = Map.groupBy(rules, ({ block }) => block)
        const objects = [...blocks].map(([block, ofBlock]) => [
          block,
          Object.fromEntries(ofBlock.map((each) => [each.name, { policy: each.policy }])),
        ])
        const json = JSON.stringify(Object.fromEntries(objects), null, 2)
        const written = [
          hcl,
          `${hcl}\n`.replaceAll('\n', '\r\n'),
          hcl.replaceAll('\n', ' # why\n'),
          `/* of the\n   front */ ${hcl.replaceAll(' {', '{').replaceAll(' = ', '=')} // end`,
          hcl.replaceAll('policy', 'Policy'),
          ...(rules.length === 0 ? [] : [json, json.replaceAll('\n', '\r\n'), ` \n${json}\n`]),
        ]
        const parsed = (text: string) => new Set(parseRules(text).map((each) => JSON.stringify(each)))
        const expected = rules.map(({ block, name, policy }) => {
          const resource = block.replace('_prefix', '')
          return JSON.stringify({ resource, prefix: block !== resource, name, level: policy })
        })
        for (const text of written) assert.deepEqual(parsed(text), new Set(expected), JSON.stringify(text))
      }),
    )
  })

  test('refuses a block or list in place of a level', () => {
    for (const text of [
      'acl {}',
      'operator = [[{}]]',
      'key "a" { policy {} }',
      'service "a" { policy = "read" intentions {} }',
    ]) {
      assert.throws(() => parseRules(text), /Invalid .* policy: a block or list/, text)
    }
  })

  test('throws only ConsulError on arbitrary input', async () => {
    const pieces = fc.array(
      fc.constantFrom('key', '_prefix', ' "a"', '{', '}', '[', ']', 'policy', '=', '"read"', '\n', ',', '1', 'acl'),
    )
    await fc.assert(
      fc.property(pieces, (text) => {
        try {
          parseRules(text.join(' '))
        } catch (error) {
          assert.ok(error instanceof ConsulError, String(error))
        }
      }),
    )
  })
})

suite('large rules', () => {
  const names = Array.from({ length: 3000 }, (_, i) => `"n${i}"`)

  test('are validated in slices, whatever their shape', () => {
    for (const text of [
      names.map((name) => `key ${name} { policy = "read" }`).join('\n'),
      `key { ${names.map((name) => `${name} { policy = "read" }`).join('\n')} }`,
      `{"key": {${names.map((name) => `${name}: {"policy": "read"}`).join()}}}`,
    ]) {
      assert.ok([...validateNewRules(text)].length > 10)
      assert.equal(parseRules(text).length, names.length)
    }
  })

  test('with block names that differ only in case are decoded once, and refused when they are new', () => {
    const spelling = (i: number) =>
      'service_prefix'.replace(/./g, (char, at) => ((i >> at) & 1 ? char.toUpperCase() : char))
    const text = names.map((name, i) => `${spelling(i)} ${name} { policy = "read" }`).join('\n')
    assert.equal(parseRules(text).length, names.length)
    assert.throws(() => drain(validateNewRules(text)), /more than 16 ways that differ only in case/)
    // Each level would decode the next one twice.
    assert.deepEqual(parseRules(`${'a "x" {} A "x" {'.repeat(50)}${'}'.repeat(50)}`), [])
  })
})

suite('parts of new rules that would be ignored', () => {
  const validate = (rules: string) => drain(validateNewRules(rules))

  test('are refused, while a stored policy with them loads', () => {
    for (const [rules, error] of [
      ['key_prefx "secret/" { policy = "deny" }', /unknown rule "key_prefx" .* did you mean "key_prefix"\?$/],
      ['{"services": {"a": {"policy": "read"}}}', /unknown rule "services"/],
      ['operater = "deny"', /did you mean "operator"/],
      ['policy = "deny"', /unknown rule "policy" would have no effect; remove it$/],
      ['service "a" { policy = "write" intention = "deny" }', /field "intention" in service "a" .* "intentions"/],
      ['service "a" { policy = "write" intensions = "read" }', /unknown field "intensions"/],
      ['{"node": [{"a": [{"policy": "read", "intentions": "deny"}]}]}', /unknown field "intentions" in node "a"/],
      ['key "a" { policy = "write" sentinel { code = "x" } }', /unknown field "sentinel"/],
      ['key_prefix "" { policy = "read"\n key_prefix "a" { policy = "deny" } }', /unknown field "key_prefix"/],
      ['key_prefix { policy = "deny" }', /key_prefix has no name/],
      [
        'key "secret/" { policy = "deny" }',
        /key "secret\/" matches that name literally.* key_prefix "secret\/" instead/,
      ],
      ['key_prefix "secret/*" { policy = "deny" }', /write key_prefix "secret\/" instead/],
      ['key_prefix "apps/*/secret" { policy = "deny" }', /write key_prefix "apps\/" instead/],
      ['key_prefix "a/" { policy = "write" }\nkey_prefix "a/*/secret" { policy = "deny" }', /add key "a\/\*\/secret"/],
      ['key_prefix "" { policy = "read" }\nkey "*.pem" { policy = "deny" }', /matches that name literally/],
      ['service_prefix "" { policy = "write" }\nservice "*-prod" { policy = "deny" }', /matches that name literally/],
      ['key "app/*.secret.json" { policy = "deny" }', /matches that name literally/],
      ['node "*.prod.example.com" { policy = "deny" }', /matches that name literally/],
      [
        'key_prefix "" { policy = "deny" }\nkey_prefix "a/b/" { policy = "read" }\nkey "a/*/c" { policy = "deny" }',
        /literally/,
      ],
      ['service "vault.*" { policy = "deny" }', /write service_prefix "vault" instead/],
      ['key "/secret" { policy = "deny" }', /write key "secret" instead/],
      ['service "vault-*" { policy = "deny" }', /write service_prefix "vault-" instead/],
      ['namespace "default" { key "namespace" { policy = "deny" } }', /a "deny" within namespace /],
      ['partition_prefix "" { namespace_prefix "d" { acl = "DENY" } }', /a "deny" within partition_prefix /],
    ] as const) {
      assert.throws(() => validate(rules), error, rules)
      assert.ok(Array.isArray(parseRules(rules)))
    }
  })

  test('include a denial of the empty name, if the default policy then allows all others', () => {
    const legacy = 'key "" { policy = "deny" }\nagent "" { policy = "write" }'
    assert.throws(() => drain(validateNewRules(legacy, true)), /key "" matches only the empty name/)
    validate(legacy)
    drain(validateNewRules(`${legacy}\nkey_prefix "" { policy = "deny" }`, true))
  })

  test('are accepted where tools for Consul write them, and no denial is lost', () => {
    for (const rules of [
      '',
      'Service "key_prefx" { POLICY = "read", Intentions = "deny" }',
      'key { "a" { policy = "read" } }\nnode = { a = { policy = "read" } }',
      'service "a" { policy = "write" intention = "read" }',
      'key "a/" { policy = "deny" }\nkey_prefix "a/" { policy = "read" }',
      'key_prefix "a/*" { policy = "deny" }\nkey_prefix "a/" { policy = "deny" }',
      'key_prefix "" { policy = "read" }\nkey_prefix "a/" { policy = "deny" }\nkey_prefix "a/b/*" { policy = "deny" }',
      'key_prefix "a/*/" { policy = "deny" }\nkey "a/*/" { policy = "deny" }',
      'key_prefix "certs/*.example.com/" { policy = "deny" }',
      'key "a/" { policy = "write" }\nservice "*" { policy = "read" intentions = "deny" }',
      '{"//": "a", "key": {"a": {"//": "c", "policy": "read"}}}',
      'identity_prefix "" { policy = "write" intentions = "write" }',
      'partition "default" { mesh = "write" namespace_prefix "" { policy = "write" key "deny" { policy = "read" } } }',
      'partition "default" { namespace "team" { key "a" { policy = "deny" } } }',
      '{"key": {"a": {"policy": "read", "intentions": "", "sentinel": {}}}, "other": [], "unset": null}',
    ])
      assert.doesNotThrow(() => validate(rules), rules)
  })
})
