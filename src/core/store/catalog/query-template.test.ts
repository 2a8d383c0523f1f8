/** Tests template evaluation. test/interop/languages compares generated templates with Consul 1.16.4. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import type { PreparedQuery } from '../../../model/catalog/prepared-query.ts'
import { sampleQuery } from '../testing/samples.ts'
import { compileTemplate, renderTemplate } from './query-template.ts'

/** In these tables `@{` stands for a dollar sign followed by a brace. */
const withDollar = (text: string) => text.replaceAll('@{', '\x24{')

function template(service: string, Regexp = '', overrides: Partial<PreparedQuery['Service']> = {}): PreparedQuery {
  const base = sampleQuery('', 'tpl')
  return {
    ...base,
    Template: { Type: 'name_prefix_match', Regexp, RemoveEmptyTags: false },
    Service: { ...base.Service, Service: withDollar(service), ...overrides },
  }
}

function rendered(query: PreparedQuery, name = 'tplabc'): PreparedQuery['Service'] | string {
  const found = renderTemplate(query, name, { Segment: 'seg' })
  return typeof found === 'string' ? found : found.Service
}

suite('templates', () => {
  for (const [text, expected] of [
    ['plain', 'plain'],
    ['', ''],
    ['@{name.full}', 'tplabc'],
    ['@{ name.full }', 'tplabc'],
    ['@{name.prefix}-@{name.suffix}', 'tpl-abc'],
    ['@{agent.segment}x', 'segx'],
    ['é@{name.suffix}é', 'éabcé'],
    ['$@{a}', withDollar('@{a}')],
    ['$', '$'],
    ['$$', '$'],
    ['$x $', '$x $'],
    ['a$$b', 'a$b'],
    ['$$@{name.full}', '$tplabc'],
    ['$@{name.full} @{name.full}', withDollar('@{name.full} tplabc')],
    ['$$$@{name.full}', withDollar('$@{name.full}')],
    ['@{name.full}}', 'tplabc}'],
    ['a"b\\n', 'a"b\\n'],
    ['@{"$"}', '$'],
    ['@{"a\\"b\\nc"}', 'a"b\nc'],
    ['@{match(2) == "" ? "primary" : match(2)}', 'primary'],
    ['@{!true || name.suffix != "" && 1 < 1.5}', 'true'],
    ['@{"x@{name.full}y"}', 'xtplabcy'],
    ['@{"a@{"b"}c"}', 'abc'],
    ['@{"@{1+1}"}', '2'],
    ['@{1}@{"2"}', '12'],
    ['@{1+2*3}', '7'],
    ['@{2*3+4/2-1}', '7'],
    ['@{2+3*4}', '14'],
    ['@{(1+2)*3}', '9'],
    ['@{10 - 2 - 3}', '5'],
    ['@{8/2/2}', '2'],
    ['@{1/2}', '0'],
    ['@{7%4}', '3'],
    ['@{-1}', '-1'],
    ['@{3*-2}', '-6'],
    ['@{3--2}', '5'],
    ['@{--2}', '2'],
    ['@{1.50}', '1.5'],
    ['@{1.0}', '1'],
    ['@{1.5+1}', '2.5'],
    ['@{1 + 1.5}', '2.5'],
    ['@{5-1.5}', '3.5'],
    ['@{7.0/2}', '3.5'],
    ['@{100000000.0*10000000000000000}', '1e+24'],
  ] as const) {
    test(`${text} renders as ${JSON.stringify(expected)}`, () => {
      const found = rendered(template(text))
      assert.equal(typeof found === 'string' ? found : found.Service, expected)
    })
  }

  for (const [text, error] of [
    ['@{', "Bad format '@{' in Service.Service: parse error at 1:3: expected expression but found end of string"],
    ['@{"a\\q"}', `Bad format '@{"a\\q"}' in Service.Service: parse error at 1:5: invalid backslash escape sequence`],
    ['@{name.*}', "Bad evaluation for '@{name.*}' in Service.Service: 1:3: unknown variable accessed: name.*"],
    ['@{a-b}', "Bad evaluation for '@{a-b}' in Service.Service: 1:3: unknown variable accessed: a-b"],
    ['@{foo(1)}', "Bad evaluation for '@{foo(1)}' in Service.Service: 1:3: unknown function called: foo"],
    ['@{match()}', "Bad evaluation for '@{match()}' in Service.Service: 1:3: match: expected 1 arguments, got 0"],
    ['@{match(1,2)}', "Bad evaluation for '@{match(1,2)}' in Service.Service: 1:3: match: expected 1 arguments, got 2"],
    [
      '@{name.full[0]}',
      "Bad evaluation for '@{name.full[0]}' in Service.Service: At column 12, line 1: invalid index operation into non-indexable type: TypeString",
    ],
    [
      '@{"a"+1}',
      `Bad evaluation for '@{"a"+1}' in Service.Service: __builtin_StringToInt: strconv.ParseInt: parsing "a": invalid syntax`,
    ],
    [
      '@{1.5 % 2}',
      "Bad evaluation for '@{1.5 % 2}' in Service.Service: At column 3, line 1: modulo cannot be used with floats",
    ],
  ] as const) {
    test(`${text} is rejected`, () => assert.equal(compileTemplate(template(text)), withDollar(error)))
  }

  test('rejects division by zero', () => {
    for (const text of ['@{1/0}', '@{1%0}', '@{1/(2-2)}']) assert.match(String(compileTemplate(template(text))), /zero/)
  })

  test('match returns capture groups, and an empty string when out of range', () => {
    const groups = template('@{match(0)}|@{match(1)}|@{match(2)}|@{match(9)}|@{match(-1)}|@{match(1.5)}', '^t(.)(x)?')
    assert.equal((rendered(groups) as { Service: string }).Service, 'tp|p||||p')
    assert.equal((rendered(groups, 'nothing') as { Service: string }).Service, '|||||')
    // Unlike in JavaScript, a repeated group keeps its last capture.
    assert.equal((rendered(template('@{match(1)}', '(?:(a)|b)*c')) as { Service: string }).Service, 'a')
  })

  test('interpolates all strings of the service except map keys', () => {
    const overrides = {
      Near: withDollar('@{name.suffix}'),
      Tags: [withDollar('@{match(1)}'), '', 'kept'],
      NodeMeta: { [withDollar('@{a}')]: withDollar('@{name.full}') },
      ServiceMeta: { m: 'plain' },
      IgnoreCheckIDs: [withDollar('c-@{name.full}')],
      Failover: { NearestN: 2, Datacenters: [withDollar('dc-@{name.suffix}')] },
    }
    const query = template('s', '(z)?', overrides)
    assert.deepEqual(rendered(query), {
      ...query.Service,
      Near: 'abc',
      Tags: ['', '', 'kept'],
      NodeMeta: { [withDollar('@{a}')]: 'tplabc' },
      IgnoreCheckIDs: ['c-tplabc'],
      Failover: { NearestN: 2, Datacenters: ['dc-abc'] },
    })
    const trimmed = { ...query, Template: { ...query.Template, RemoveEmptyTags: true } }
    assert.deepEqual((rendered(trimmed) as { Tags: string[] }).Tags, ['kept'])
    assert.match(
      String(compileTemplate(template('x', '', { Failover: { NearestN: 0, Datacenters: [withDollar('@{a}')] } }))),
      /in Service\.Failover\.Datacenters\[0\]: 1:3: unknown variable/,
    )
    assert.match(
      String(compileTemplate(template('x', '', { NodeMeta: { k: withDollar('@{') } }))),
      /in Service\.NodeMeta\[k\]/,
    )
  })

  test('rejects unknown template types and invalid regular expressions', () => {
    const other = { ...template('x'), Template: { Type: 'other', Regexp: '', RemoveEmptyTags: false } }
    assert.equal(compileTemplate(other), "Bad Template.Type 'other'")
    assert.equal(compileTemplate(template('x', '(')), 'Bad Regexp: error parsing regexp: missing closing ): `(`')
  })

  test('interpolates the peer and the failover targets', () => {
    const suffix = withDollar('@{name.suffix}')
    const Failover = { NearestN: 0, Datacenters: null, Targets: [{ Peer: suffix, Datacenter: `dc-${suffix}` }] }
    const found = rendered(template('s', '', { Peer: suffix, Failover })) as PreparedQuery['Service']
    assert.deepEqual([found.Peer, found.Failover.Targets], ['abc', [{ Peer: 'abc', Datacenter: 'dc-abc' }]])
    assert.match(String(compileTemplate(template('s', '', { Peer: withDollar('@{') }))), /in Service\.Peer/)
  })

  test('accepts any depth of nesting and any length of a pattern, as Consul does', () => {
    const depth = 20_000
    for (const [open, close] of [
      ['(', ')'],
      ['--', ''],
      ['"@{', '}"'],
      ['false?0:', ''],
    ] as const) {
      const found = rendered(template(`@{${open.repeat(depth)}1${close.repeat(depth)}}`))
      assert.equal((found as { Service: string }).Service, '1')
    }
    const hosts = Array.from({ length: 2000 }, (_, i) => `host-${i}`).join('|')
    assert.equal(
      (rendered(template('@{match(1)}', `^tpl(${hosts})$`), 'tplhost-7') as { Service: string }).Service,
      'host-7',
    )
  })
})
