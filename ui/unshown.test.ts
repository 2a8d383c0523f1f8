/** Holds the forms and summaries against the field tables: a field changes what is shown, or is named as not shown. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import type { ConfigEntry, DiscoveryChain, IntentionPermission } from '../src/api/index.ts'
import { CONFIG_KINDS, ENTRY_FIELDS } from '../src/model/config-entries/config-entry.ts'
import { apiGateway, httpRoute, tcpRoute } from '../src/model/config-entries/gateways.ts'
import { intentionPermission } from '../src/model/config-entries/intentions.ts'
import { httpMatch, routeDestination, serviceSplit } from '../src/model/config-entries/routing.ts'
import type { Field } from '../src/model/fields.ts'
import { discoveryNode } from '../src/model/mesh/discovery-chain.ts'
import { templateOf } from './pages/config/kinds.ts'
import { summaryOf } from './pages/config/summary.ts'
import { draftOf, problemsOf, ruleOfDraft, unshownOfPermission } from './pages/intentions/draft.ts'
import { routingTree } from './pages/mesh/chain.ts'
import { unshownOfGateway, unshownOfListener, unshownOfRoute } from './pages/mesh/gateway-fields.ts'
import { conditionsOf, fromGatewayMatch, unshownOfMatch } from './pages/mesh/request-match.ts'
import { unshown } from './unshown.ts'

// biome-ignore lint/suspicious/noExplicitAny: JSON of any table
type Json = any

/** For each scalar of a table: its path, and a function that sets it in a value. A list gets it in its first item. */
function leavesOf(field: Field, path: readonly string[] = []): [string, (base: Json) => Json][] {
  const within = (of: Field, at: string[], wrap: (base: Json, set: (base: Json) => Json) => Json) =>
    leavesOf(of, at).map(([name, set]): [string, (base: Json) => Json] => [name, (base) => wrap(base, set)])
  switch (field.kind) {
    case 'struct':
      return Object.entries(field.fields).flatMap(([name, each]) =>
        within(each, [...path, name], (base, set) => ({ ...base, [name]: set(base?.[name]) })),
      )
    case 'pointer':
      return leavesOf(field.of, path)
    case 'list':
      return within(field.of, [...path], (base, set) => [set(base?.[0])])
    case 'map':
    case 'services':
      return within(field.of, [...path], (base, set) => ({ ...base, key: set(undefined) }))
    default: {
      const isText = field.kind === 'string' || field.kind === 'duration'
      return [[path.join('.'), () => (field.kind === 'boolean' ? true : isText ? '/7s' : 7e9)]]
    }
  }
}

/** @returns the fields whose change leaves the view as it is, whichever of the bases has them */
function invisible(table: Field, view: (value: Json) => unknown, ...bases: Json[]): string[] {
  const leaves = leavesOf(table)
  assert.ok(leaves.length > 1)
  return leaves
    .filter(([, set]) => bases.every((base) => isDeepStrictEqual(view(set(base)), view(base))))
    .map(([path]) => path)
}

const matchView = (match: Json) => [conditionsOf(match), unshownOfMatch(match)]
const NAMED = { Header: [{ Name: 'h' }], QueryParam: [{ Name: 'q' }] }
const MATCHED = { PathPrefix: '/', Header: [{ Name: 'h', Exact: 'x' }], QueryParam: [{ Name: 'q', Exact: 'x' }] }

test('only what is set and not shown is named, also in lists', () => {
  const value = {
    A: 1,
    B: [
      { C: 'x', D: '0s' },
      { E: { F: [] }, G: true },
    ],
    H: { I: 2 },
    Namespace: 'default',
    Hash: 5,
  }
  assert.deepEqual(unshown(value, ['A', 'B.C']), ['B.G', 'H'])
})

test('the conditions of a request have each field of intentions, routers and gateways', () => {
  assert.deepEqual(invisible(httpMatch, matchView, NAMED, MATCHED), [])
  assert.deepEqual(invisible(intentionPermission.fields.HTTP, matchView, NAMED, MATCHED), [])
  assert.deepEqual(unshownOfMatch({ Header: [{ Name: 'h', Later: 'x' } as Json] }), ['Header.Later'])

  const rule = httpRoute.fields.Rules as Json
  const suffix = { Name: 'h', Match: 'suffix', Value: 'x' }
  const base = { Path: { Match: 'prefix', Value: '/' }, Headers: [suffix], Query: [suffix] }
  assert.deepEqual(
    invisible(rule.of.fields.Matches.of, (match) => matchView(fromGatewayMatch(match)), base),
    [],
  )
})

test('the intention form has each field of a permission, and saves it', () => {
  const pair = { source: 'a', peer: '', group: '', destination: 'b' }
  for (const [path, set] of leavesOf(intentionPermission)) {
    const isOperator = /Header\.(Present|Prefix|Suffix|Contains|Regex)/.test(path)
    const header = isOperator ? { Name: 'h' } : { Name: 'h', Exact: 'x' }
    const Permissions: IntentionPermission[] = [set({ Action: 'allow', HTTP: { Header: [header] } })]
    const draft = draftOf({ Permissions })
    assert.deepEqual([problemsOf(pair, draft), unshownOfPermission(draft.permissions[0]!)], [{}, []], path)
    assert.deepEqual(ruleOfDraft(draft), { Permissions }, path)
  }
})

test('the routing graph has each field of a route, a split and a resolver', () => {
  const resolver = { Type: 'resolver', Name: 'web', Resolver: { Target: 'web' } }
  const treeOf = (start: object) =>
    routingTree({ ServiceName: 'web', StartNode: 'start', Nodes: { start, resolver } } as unknown as DiscoveryChain)
  const route = (Destination: Json) =>
    treeOf({ Type: 'router', Name: 'web', Routes: [{ Definition: { Destination }, NextNode: 'resolver' }] })
  const split = (Definition: Json) =>
    treeOf({ Type: 'splitter', Name: 'web', Splits: [{ Definition, NextNode: 'resolver' }] })
  // The servers compile these into the next step and the split's own weight.
  assert.deepEqual(invisible(routeDestination, route, {}), ['ServiceSubset'])
  assert.deepEqual(invisible(serviceSplit, split, {}), ['Weight', 'ServiceSubset'])
  assert.deepEqual(invisible(discoveryNode, treeOf, resolver), ['Type', 'Name'])
})

test("an API gateway's tab names each field that it does not draw", () => {
  const drawn = (table: Field, view: (value: Json) => unknown) => [
    ...new Set(
      invisible(table, view, {}).map((path) => path.replace(/(Status|Parents|Matches|Certificates)\..*/, '$1')),
    ),
  ]
  const [head, tail] = [
    ['Kind', 'Name'],
    ['Status', 'Hash', 'CreateIndex', 'ModifyIndex'],
  ]
  const listener = ['Name', 'Hostname', 'Port', 'Protocol', 'TLS.Certificates'].map((name) => `Listeners.${name}`)
  assert.deepEqual(
    drawn(apiGateway, (gateway) => [unshownOfGateway(gateway), gateway.Listeners?.flatMap(unshownOfListener) ?? []]),
    [...head, ...listener, ...tail],
  )
  const rules = ['Rules.Matches', 'Rules.Services.Name', 'Rules.Services.Weight']
  assert.deepEqual(drawn(httpRoute, unshownOfRoute), [...head, 'Parents', ...rules, 'Hostnames', ...tail])
  assert.deepEqual(drawn(tcpRoute, unshownOfRoute), [...head, 'Parents', 'Services.Name', ...tail])
})

test('the line of a config entry has each of its fields, or ends in an ellipsis', () => {
  for (const kind of CONFIG_KINDS) {
    const base = templateOf(kind, 'web') as ConfigEntry
    // Without a line, the list describes the kind.
    if (summaryOf(base) === '') continue
    for (const [path, set] of leavesOf(ENTRY_FIELDS[kind])) {
      if (/^(Kind|Name|Hash|\w+Index|Status\..*)$/.test(path)) continue
      const line = summaryOf(set(base))
      assert.ok(line.endsWith('…') || /7s|7000/.test(line), `${kind}: ${path}`)
    }
  }
})
