/** Checks that the generated reference is current and complete, and the hand-written parts against the source. */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { test } from 'node:test'
import { CA_SETTINGS, WATCH_KEYS, WATCH_TYPES } from '../../scripts/reference/descriptions/configuration.ts'
import { FieldTables, unusedDescriptions } from '../../scripts/reference/field-tables.ts'
import { escaped, table } from '../../scripts/reference/markdown.ts'
import { documentedMetrics } from '../../scripts/reference/metrics.ts'
import { referencePages, staleFiles } from '../../scripts/reference/pages.ts'
import { load } from '../../src/agent/config/build.testing.ts'
import { type Plain, parseWatch } from '../../src/api/index.ts'
import { openApi } from '../../src/serve/http/openapi/openapi.ts'
import { ROUTES } from '../../src/serve/http/routes.ts'

const ROOT = resolve(import.meta.dirname, '../..')
const read = (path: string) => readFileSync(join(ROOT, path), 'utf8')
const SOURCE = globSync('src/**/*.ts', { cwd: ROOT })
  .filter((path) => !/\.(test|testing|suite)\.ts$/.test(path))
  .map(read)
  .join('\n')
const inSource = (pattern: RegExp) => [...new Set(Array.from(SOURCE.matchAll(pattern), ([, name]) => name!))]

const pages = await referencePages()
const unused = unusedDescriptions()

test('the reference is up to date (regenerate it with `npm run docs`)', () => {
  assert.deepEqual([...staleFiles(pages).keys()], [])
})

test('a page that differs, is missing or is no longer generated is stale', () => {
  const [changed, dropped, ...rest] = pages
  const stale = staleFiles([{ ...changed!, text: 'other' }, { path: 'new.md', text: 'new' }, ...rest])
  assert.equal(stale.get(changed!.path), 'other')
  assert.equal(stale.get('new.md'), 'new')
  assert.ok(stale.has(dropped!.path) && stale.get(dropped!.path) === undefined)
})

test('the OpenAPI document describes a shared parameter by endpoint, as the pages do', () => {
  type Parameter = { $ref?: string; description?: string }
  const paths = openApi(ROUTES).paths as Record<string, Record<string, { parameters: Parameter[] }>>
  const node = (path: string, method: string) =>
    paths[path]![method]!.parameters.find(({ $ref }) => $ref?.endsWith('/node'))?.description
  assert.equal(node('/v1/operator/top', 'get'), 'Report only on the server of this name')
  assert.match(node('/v1/event/fire/{name}', 'put') ?? '', /^Regular expression/)
})

test('every description belongs to a declared field', () => {
  assert.deepEqual(unused, [])
})

test('a field without a description is an error, at any depth', () => {
  const inner = { name: 'outer', type: 'list of objects', fields: () => [{ name: 'inner', type: 'string' }] }
  const tables = new FieldTables('key')
  assert.throws(() => tables.table('thing', [inner], {}), /thing: no description of outer:/)
  assert.throws(() => tables.table('thing', [inner], { Outer: 'The outer.' }), /the fields of outer:/)
  assert.throws(() => tables.table('thing', [inner], { Outer: ['The outer.', {}] }), /of outer\[\]\.inner:/)
  assert.throws(() => tables.table('thing', [inner], { Outer: '' }), /must be one line/)
})

test('help texts stay text in Markdown', () => {
  assert.equal(
    table(['a'], [[escaped('<b> *|[c] _d e_f `<*>`')]]),
    '| a |\n|---|\n| \\<b> \\*\\|\\[c] \\_d e_f `<*>` |',
  )
})

test('every page has a readable size', () => {
  for (const { path, text } of pages) assert.ok(text.length < 40_000, `${path}: split it by subject`)
})

test('commands.md has every environment variable of our own that the source reads or sets', () => {
  const page = read('docs/reference/commands.md')
  const names = [...inSource(/env(?:\.|, ')(CON(?:SUL|NECT)_[A-Z_]+)/g), ...inSource(/\b(CONSUL_[A-Z_]+): ['a-zS]/g)]
  assert.ok(names.includes('CONSUL_HTTP_SSL') && names.includes('CONSUL_LOCK_HELD'))
  assert.deepEqual(
    names.filter((name) => !page.includes(`\`${name}\``)),
    [],
  )
})

test('every metric that the source names is documented, with its type', () => {
  const documented = new Set(documentedMetrics().map(({ kind, name }) => `${kind}('${name}'`))
  const created = inSource(/(?:etrics|egistry)\.((?:counter|gauge|sample)\('(?!consul\.)[^']+')/g)
  assert.ok(created.length > 100)
  assert.deepEqual(
    created.filter((call) => !documented.has(call)),
    [],
  )
})

test('each documented key of a watch is accepted by exactly the types that list it', () => {
  const samples: Record<string, Plain> = { string: 'passing', boolean: true, 'list of strings': ['a'] }
  const keys = new Set(Object.values(WATCH_TYPES).flatMap((type) => type.keys))
  for (const [type, { keys: listed }] of Object.entries(WATCH_TYPES)) {
    const required = ['key', 'keyprefix', 'service'].includes(type) ? { [listed[0]!]: 'a' } : {}
    for (const key of keys) {
      const value = samples[WATCH_KEYS.find(([name]) => name === key)![1]]!
      const parse = () => parseWatch({ type, ...required, [key]: value })
      if (listed.includes(key)) parse()
      else assert.throws(parse, { name: 'WatchError' }, `${type} ${key}`)
    }
  }
})

test('each documented key of connect.ca_config becomes its API name', () => {
  const named = CA_SETTINGS.filter(([key, name]) => name !== '' && key !== 'auth_method')
  const settings = { connect: { ca_config: Object.fromEntries(named.map(([key]) => [key, 'a'])) } }
  const { caConfig } = load({ args: ['-dev'], settings }).config.connect
  assert.deepEqual(Object.keys(caConfig).sort(), named.map(([, name]) => name).sort())
})
