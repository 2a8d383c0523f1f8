/** Expensive patterns are refused wherever they enter, and stay valid where they are already stored. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aCheck, aRegistration, aService, makeCluster } from '../../../test/support/cluster.ts'
import { drain, type Slices } from '../../base/slices.ts'
import { TEMPLATE_TYPE } from '../../model/catalog/prepared-query.ts'
import { completeEntry } from '../../model/config-entries/config-entry.ts'
import type { Args, Method } from '../../model/rpc.ts'
import { allowAll } from '../acl/authorizer.ts'
import {
  compileFilter,
  compileStreamFilter,
  filterValidationError,
  matchesStored,
  NODE_FIELDS,
  SERVICE_NODE_FIELDS,
} from '../filter/filter.ts'
import { sampleQuery } from '../store/testing/samples.ts'
import { methods } from './index.ts'
import type { Read } from './table.ts'

const EXPENSIVE = `a|${'b{1000}'.repeat(35)}`
const WIDE = '(?:.?){1000}[xy]'
const COMPILE = { name: 'ConsulError', message: /compile budget/ }
const MATCH = { name: 'ConsulError', message: /match budget/ }
const many = (count: number) => Array.from({ length: count }, (_, i) => `.{1000}${i}`)
const filterOf = (...patterns: string[]) => patterns.map((pattern) => `Node matches "${pattern}"`).join(' or ')

/** Makes `1.{999}x` visit a new set of states at each character. */
const irregular = (count: number) => Array.from({ length: count }, (_, i) => i.toString(2)).join('')

function pausesOf(slices: Slices<unknown>): number {
  return [...slices].length
}

test('the patterns of a filter are compiled one per slice, within a total', () => {
  const cluster = makeCluster()
  assert.equal(pausesOf(compileFilter(filterOf(...many(30)), NODE_FIELDS)!.select([])), 30)
  assert.throws(() => compileStreamFilter(filterOf(...many(30)), NODE_FIELDS), /too expensive for a stream/)
  assert.throws(() => cluster.call('Catalog.ListNodes', { Filter: filterOf(...many(320)) }), COMPILE)
  assert.throws(() => cluster.call('Catalog.ListNodes', { Filter: filterOf(EXPENSIVE) }), COMPILE)
  cluster.call('Catalog.Register', aRegistration({ Node: 'n' }))
  assert.throws(() => cluster.call('Catalog.ListNodes', { Filter: filterOf(...many(30), '(') }), {
    name: 'ConsulError',
    message: /^Failed to create boolean expression evaluator: Failed to compile regular expression "\(":/,
  })
})

test('a filter pauses by its work: between rows, between comparisons, and within a value', () => {
  const pauses = (expression: string, rows: object[]) =>
    pausesOf(compileFilter(expression, SERVICE_NODE_FIELDS)!.select(rows))
  const tags = Array.from({ length: 500 }, (_, i) => `"t${i}" in ServiceTags`).join(' or ')
  assert.ok(pauses(tags, Array(1000).fill({})) > 5)
  assert.ok(pauses(tags, [{ ServiceTags: Array(2000).fill('x') }]) > 5)
  assert.ok(pauses(filterOf('1.{999}x'), [{ Node: irregular(500) }]) > 5)
  assert.equal(pauses(filterOf('^web-[0-9]+$'), Array(5000).fill({ Node: 'web-17' })), 0)
  assert.equal(compileStreamFilter(filterOf('1.{999}x'), NODE_FIELDS)!.selectNow([{ Node: irregular(500) }]), undefined)
})

test('every method with a filter pauses', () => {
  const cluster = makeCluster()
  const Meta = { d: irregular(70).slice(0, 400) }
  const Check = aCheck({ CheckID: 'c', Name: 'c', ServiceID: 'web', Output: Meta.d })
  cluster.call(
    'Catalog.Register',
    aRegistration({ Node: 'n', NodeMeta: Meta, Service: aService({ Service: 'web', Meta }), Check }),
  )
  cluster.call('ConfigEntry.Apply', { Op: 'upsert', Entry: completeEntry({ Kind: 'service-defaults', Name: Meta.d }) })
  const Sources = [{ Name: Meta.d, Action: 'allow' }]
  cluster.call('ConfigEntry.Apply', {
    Op: 'upsert',
    Entry: completeEntry({ Kind: 'service-intentions', Name: 'web', Sources }),
  })
  const selectors = {
    'Catalog.ListNodes': 'Meta.d',
    'Catalog.ListServices': 'ServiceMeta.d',
    'Catalog.ServiceNodes': 'ServiceMeta.d',
    'Catalog.NodeServices': 'Meta.d',
    'Catalog.NodeServiceList': 'Meta.d',
    'Health.ChecksInState': 'Output',
    'Health.NodeChecks': 'Output',
    'Health.ServiceChecks': 'Output',
    'Health.ServiceNodes': 'Service.Meta.d',
    'Internal.NodeDump': 'Meta.d',
    'Internal.ServiceDump': 'Service.Meta.d',
    'ConfigEntry.List': 'Name',
  }
  for (const [method, selector] of Object.entries(selectors)) {
    const Filter = Array(50).fill(`${selector} matches "1.{999}x"`).join(' or ')
    const args = { Filter, Node: 'n', ServiceName: 'web', State: 'any', Kind: 'service-defaults' }
    const { slices } = methods[method as Method] as Read<Method>
    assert.ok(cluster.store.read((txn) => pausesOf(slices!(txn, args as Args<Method>, allowAll))) > 0, method)
  }
})

test('ordinary patterns take few steps per character', () => {
  const words = (count: number, word: (i: number) => string) =>
    Array.from({ length: count }, (_, i) => word(i)).join('|')
  const rows = Array.from({ length: 20_000 }, (_, i) => ({ Node: `ip-10-1-${i}-17.eu-west-1.compute.internal` }))
  for (const [pattern, count] of [
    ['^([a-zA-Z0-9]([a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?[.]){1,10}[a-z]{2,63}$', rows.length],
    ['^.{1,512}$', rows.length],
    [String.raw`(?i)^[\\pL\\pN._-]{1,253}$`, rows.length],
    [words(300, (i) => `-${i}-17[.]`), 300],
    [`(?i)${words(100, (i) => `${String.fromCharCode(97 + (i % 26))}word${i}`)}`, 0],
  ] as const) {
    const select = () => compileFilter(filterOf(pattern), NODE_FIELDS)!.select(rows)
    assert.equal(drain(select()).length, count, pattern)
    // Four steps for each of the 880,000 characters.
    assert.ok(pausesOf(select()) < 9, pattern)
  }
})

test("a stored subset's filter is served, and only for its service", () => {
  const cluster = makeCluster()
  cluster.call('Catalog.Register', aRegistration({ Node: 'a', Service: aService({ Service: 'web' }) }))
  const Filter = `Node.${filterOf(EXPENSIVE)}`
  const Entry = completeEntry({ Kind: 'service-resolver', Name: 'web', Subsets: { v1: { Filter } } })
  cluster.store.apply(cluster.store.applied + 1, { type: 'ConfigEntry', body: { Op: 'upsert', Entry } })
  assert.equal(cluster.call('Health.ServiceNodes', { ServiceName: 'web', Filter }).Nodes?.length, 1)
  assert.throws(() => cluster.call('Health.ServiceNodes', { ServiceName: 'db', Filter }), COMPILE)
})

test('a selector is refused when it is new, and matches when it is stored', () => {
  assert.match(filterValidationError(filterOf(EXPENSIVE), NODE_FIELDS)!, /compile budget/)
  assert.equal(drain(matchesStored(filterOf(EXPENSIVE), NODE_FIELDS, { Node: 'a' })), true)
})

test('a filter with thousands of syntax errors reports the first ones', () => {
  assert.throws(
    () => compileFilter(`Node == "${'\udcff'.repeat(3000)}"`, NODE_FIELDS),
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

test('a template cannot amplify a long name, except in the log', () => {
  const cluster = makeCluster()
  const repeating = (name: string, variable: string, ID = '') => {
    const query = template(name, '.*', ID)
    return { ...query, Service: { ...query.Service, Tags: Array<string>(100).fill(`\${${variable}}`) } }
  }
  const LIMIT = { name: 'ConsulError', message: /substitutes more than 262144 characters/ }
  const long = 'w'.repeat(3000)
  const create = (Query: ReturnType<typeof repeating>) => cluster.call('PreparedQuery.Apply', { Op: 'create', Query })
  assert.throws(() => create(repeating(long, 'name.full')), LIMIT)
  create(repeating('w', 'match(0)'))
  assert.equal(cluster.call('PreparedQuery.Explain', { QueryIDOrName: 'web' }).Query.Service.Tags?.[99], 'web')
  assert.throws(() => cluster.call('PreparedQuery.Explain', { QueryIDOrName: long }), LIMIT)

  const Query = repeating(long, 'match(0)', '5e0ff3d2-0000-1111-2222-333344445555')
  cluster.store.apply(cluster.store.applied + 1, { type: 'PreparedQuery', body: { Op: 'create', Query } })
  assert.equal(cluster.call('PreparedQuery.List', {}).Queries?.length, 2)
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
  router(Array.from({ length: 100 }, (_, i) => `/res${i}/[^/]{1,255}/x/[^/]{1,255}`))
  assert.throws(() => router([EXPENSIVE]), COMPILE)
  assert.throws(() => router(many(100).map((pattern) => pattern + String.raw`\pL`.repeat(100))), COMPILE)

  const Permissions = [{ Action: 'allow', HTTP: { Header: [{ Name: 'x', Regex: EXPENSIVE }] } }]
  assert.throws(() => set({ Kind: 'service-intentions', Name: 'web', Sources: [{ Name: 'db', Permissions }] }), COMPILE)
  const Subsets = { v1: { Filter: filterOf(...many(320)) } }
  assert.throws(() => set({ Kind: 'service-resolver', Name: 'web', Subsets }), COMPILE)
  const Rules = [{ Matches: [{ Path: { Match: 'regex', Value: EXPENSIVE } }] }]
  assert.throws(() => set({ Kind: 'http-route', Name: 'web', Rules }), COMPILE)
})

test('the strings of a new template are limited in total', () => {
  const cluster = makeCluster()
  const create = (name: string, tags: number) => {
    const query = template(name, '')
    const Query = { ...query, Service: { ...query.Service, Tags: Array<string>(tags).fill('a') } }
    return cluster.call('PreparedQuery.Apply', { Op: 'create', Query })
  }
  create('a', 1000)
  assert.throws(() => create('b', 10_000), /the strings of a template are limited to 65536 characters/)
})

test('generated lists of names are compiled in slices, as comparisons and as one pattern', () => {
  const hosts = Array.from({ length: 12_000 }, (_, i) => `ip-10-0-${i >> 8}-${i & 255}.eu-central-1.compute.internal`)
  const rows = [hosts[0], hosts[2499], hosts[11_999], 'other'].map((Node) => ({ Node }))
  const pattern = `\`^(${hosts.slice(0, 2500).join('|').replaceAll('.', '\\.')})$\``
  for (const [expression, expected] of [
    [hosts.map((host) => `(Node == "${host}")`).join(' or '), rows.slice(0, 3)],
    [`Node matches ${pattern}`, rows.slice(0, 2)],
    [`Node not matches ${pattern}`, rows.slice(2)],
  ] as const) {
    const filter = compileFilter(expression, SERVICE_NODE_FIELDS)!
    assert.ok(pausesOf(filter.select([])) > 20)
    assert.deepEqual(drain(filter.select(rows)), expected)
    assert.throws(() => drain(compileFilter(`${expression} or`, NODE_FIELDS)!.select([])), { name: 'ConsulError' })
  }
})

test('what applying the log would accept beyond a limit, or reject, is refused before the proposal', () => {
  const cluster = makeCluster()
  const assertRefused = (run: () => unknown, message: RegExp) => {
    const { applied } = cluster.store
    assert.throws(run, message)
    assert.equal(cluster.store.applied, applied)
  }
  const create = (Regexp: string) => () =>
    cluster.call('PreparedQuery.Apply', { Op: 'create', Query: template('a', Regexp) })
  const set = (entry: object) => () =>
    cluster.call('ConfigEntry.Apply', { Op: 'upsert', Entry: completeEntry(entry as never) })
  assertRefused(create('a'.repeat(10_001)), /Template.Regexp is limited to 10000 characters/)
  assertRefused(create('('), /raft apply failed: failed compiling template: Bad Regexp/)
  assertRefused(set({ Kind: 'proxy-defaults', Name: 'global', Config: { protocol: {} } }), /'protocol' expected type/)

  const apply = (entry: object) =>
    cluster.store.apply(cluster.store.applied + 1, {
      type: 'ConfigEntry',
      body: { Op: 'upsert', Datacenter: 'dc1', Entry: completeEntry(entry as never) },
    })
  const splitter = (i: number) => ({
    Kind: 'service-splitter',
    Name: `s${i}`,
    Splits: [{ Weight: 100, Service: `s${i + 1}` }],
  })
  apply({ Kind: 'proxy-defaults', Name: 'global', Protocol: 'http', Config: { protocol: 'http' } })
  for (let i = 1; i <= 500; i++) apply(splitter(i))
  assertRefused(set(splitter(0)), /more than 500 splitters/)
})
