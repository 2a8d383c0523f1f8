/** Expensive patterns are refused wherever they enter, and stay valid where they are already stored. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aRegistration, makeCluster } from '../../../test/support/cluster.ts'
import { completeEntry } from '../../model/config-entries/config-entry.ts'
import { TEMPLATE_TYPE } from '../../model/prepared-query.ts'
import { filterValidationError, makeFilter, makeStoredFilter, makeStreamFilter, NODE_FIELDS } from '../filter/filter.ts'
import { sampleQuery } from '../store/testing/samples.ts'

const EXPENSIVE = `a|${'b{1000}'.repeat(25)}`
const WIDE = '(?:.?){1000}[xy]'
const COMPILE = { name: 'ConsulError', message: /compile budget/ }
const MATCH = { name: 'ConsulError', message: /match budget/ }
const many = (count: number) => Array.from({ length: count }, (_, i) => `.{1000}${i}`)
const filterOf = (...patterns: string[]) => patterns.map((pattern) => `Node matches "${pattern}"`).join(' or ')

test('the patterns of a filter share one compile budget', () => {
  const cluster = makeCluster()
  cluster.call('Catalog.ListNodes', { Filter: filterOf(...many(5)) })
  assert.throws(() => cluster.call('Catalog.ListNodes', { Filter: filterOf(...many(30)) }), COMPILE)
})

test('each request has its own match budget', () => {
  const cluster = makeCluster()
  cluster.call('Catalog.Register', aRegistration({ Node: 'n'.repeat(2000) }))
  assert.throws(() => cluster.call('Catalog.ListNodes', { Filter: filterOf(WIDE) }), MATCH)
  assert.equal(makeFilter(filterOf(WIDE), NODE_FIELDS)!({ Node: 'x' }), true)
  assert.throws(() => makeStreamFilter(filterOf(WIDE), NODE_FIELDS), /too expensive for a stream/)
})

test('a selector is refused when it is new, and matches when it is stored', () => {
  assert.match(filterValidationError(filterOf(EXPENSIVE), NODE_FIELDS)!, /compile budget/)
  assert.equal(makeStoredFilter(filterOf(EXPENSIVE), NODE_FIELDS)!({ Node: 'a' }), true)
})

test('a filter with thousands of syntax errors reports the first ones', () => {
  assert.throws(
    () => makeFilter(`Node == "${'\udcff'.repeat(3000)}"`, NODE_FIELDS),
    (error: Error) => error.message.split('\n').length === 20,
  )
})

function template(Name: string, Regexp: string, ID = '') {
  const query = sampleQuery(ID, Name)
  return { ...query, Template: { ...query.Template, Type: TEMPLATE_TYPE, Regexp } }
}

test('templates have both budgets, except in the log', () => {
  const cluster = makeCluster()
  const create = (name: string, pattern: string) =>
    cluster.call('PreparedQuery.Apply', { Op: 'create', Query: template(name, pattern) })
  const explain = (QueryIDOrName: string) => cluster.call('PreparedQuery.Explain', { QueryIDOrName }).Query.Name
  assert.throws(() => create('a', EXPENSIVE), COMPILE)
  assert.throws(() => create('w'.repeat(2000), WIDE), MATCH)
  create('w', WIDE)
  assert.equal(explain('web'), 'w')
  assert.throws(() => explain('w'.repeat(2000)), MATCH)

  const Query = template('a', EXPENSIVE, '5e0ff3d2-0000-1111-2222-333344445555')
  cluster.store.apply(cluster.store.applied + 1, { type: 'PreparedQuery', body: { Op: 'create', Query } })
  assert.equal(explain('api'), 'a')
})

test('config entries are refused for one pattern, and for their total', () => {
  const cluster = makeCluster()
  const set = (entry: Parameters<typeof completeEntry>[0]) =>
    cluster.call('ConfigEntry.Apply', { Op: 'upsert', Entry: completeEntry(entry) })
  set({ Kind: 'service-defaults', Name: 'web', Protocol: 'http' })
  const router = (patterns: string[]) =>
    set({
      Kind: 'service-router',
      Name: 'web',
      Routes: patterns.map((PathRegex) => ({ Match: { HTTP: { PathRegex } } })),
    })
  router(Array.from({ length: 1000 }, (_, i) => `/api/v1/[^/]+/resource-${i}`))
  assert.throws(() => router([EXPENSIVE]), COMPILE)
  assert.throws(() => router(many(200)), COMPILE)

  const Permissions = [{ Action: 'allow', HTTP: { Header: [{ Name: 'x', Regex: EXPENSIVE }] } }]
  assert.throws(() => set({ Kind: 'service-intentions', Name: 'web', Sources: [{ Name: 'db', Permissions }] }), COMPILE)
  const Subsets = { v1: { Filter: filterOf(...many(30)) } }
  assert.throws(() => set({ Kind: 'service-resolver', Name: 'web', Subsets }), COMPILE)
  const Rules = [{ Matches: [{ Path: { Match: 'regex', Value: EXPENSIVE } }] }]
  assert.throws(() => set({ Kind: 'http-route', Name: 'web', Rules }), COMPILE)
})
