import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memoryRows } from '../../core/store/engine/memory.ts'
import type { ReadTxn, TableName } from '../../core/store/engine/rows.ts'
import { makeStore } from '../../core/store/store.ts'
import type { Command } from '../../model/command.ts'
import { laterState } from '../archive/newer-version.testing.ts'
import { load, REAL } from '../archive/states.testing.ts'
import { decodeCommand, encodeCommand } from './command.ts'

/** Yields commands that recreate the rows of a state, in dependency order. */
function* commandsOf(txn: ReadTxn): Generator<Command> {
  for (const { Meta, ...node } of txn.prefix('nodes', '')) yield { type: 'Register', body: { ...node, NodeMeta: Meta } }
  const on = (Node: string) => ({ Node, Address: '', SkipNodeUpdate: true })
  for (const { Node, Service } of txn.prefix('services', '')) yield { type: 'Register', body: { ...on(Node), Service } }
  for (const Check of txn.prefix('checks', '')) yield { type: 'Register', body: { ...on(Check.Node), Check } }
  yield { type: 'CoordinateBatchUpdate', body: [...txn.prefix('coordinates', '')] }
  for (const Session of txn.prefix('sessions', '')) yield { type: 'Session', body: { Op: 'create', Session } }
  yield { type: 'ACLPolicySet', body: { Policies: [...txn.prefix('acl-policies', '')] } }
  yield { type: 'ACLRoleSet', body: { Roles: [...txn.prefix('acl-roles', '')], AllowMissingLinks: false } }
  yield { type: 'ACLAuthMethodSet', body: { AuthMethods: [...txn.prefix('acl-auth-methods', '')] } }
  yield { type: 'ACLBindingRuleSet', body: { BindingRules: [...txn.prefix('acl-binding-rules', '')] } }
  const Tokens = [...txn.prefix('acl-tokens', '')].map((token) => ({
    ...token,
    AccessorID: token.AccessorID || 'none',
  }))
  const plain = { CAS: false, ProhibitUnprivileged: false, FromReplication: false, AllowMissingLinks: true }
  yield { type: 'ACLTokenSet', body: { ...plain, Tokens } }
  for (const Query of txn.prefix('prepared-queries', '')) yield { type: 'PreparedQuery', body: { Op: 'create', Query } }
  for (const Config of txn.prefix('autopilot', '')) yield { type: 'Autopilot', body: { Config, CAS: false } }
  for (const Intention of txn.prefix('intentions', ''))
    if (!Intention.fromEntry) yield { type: 'Intention', body: { Op: 'create', Intention, Mutation: null } }
  const ca = { Index: 0, Roots: null, Config: null, ProviderState: null }
  yield { type: 'ConnectCA', body: { ...ca, Op: 'set-roots', Roots: [...txn.prefix('ca-roots', '')] } }
  for (const ProviderState of txn.prefix('ca-provider-state', ''))
    yield { type: 'ConnectCA', body: { ...ca, Op: 'set-provider-state', ProviderState } }
  for (const Config of txn.prefix('ca-config', ''))
    yield { type: 'ConnectCA', body: { ...ca, Op: 'set-config', Config: { ...Config, ModifyIndex: 0 } } }
  // Kinds that other entries depend on.
  const first = ['proxy-defaults', 'service-defaults', 'service-resolver', 'service-splitter']
  const rank = ({ Kind }: { Kind: string }) => (first.indexOf(Kind) + first.length + 1) % (first.length + 1)
  for (const Entry of [...txn.prefix('config-entries', '')].sort((a, b) => rank(a) - rank(b)))
    yield { type: 'ConfigEntry', body: { Op: 'upsert', Entry } }
  for (const State of txn.prefix('federation-states', ''))
    yield { type: 'FederationState', body: { Op: 'upsert', State } }
  for (const Entry of txn.prefix('system-metadata', '')) yield { type: 'SystemMetadata', body: { Op: 'upsert', Entry } }
}

/** Counts the unknown fields in the rows of each table, at any depth. */
function others(txn: ReadTxn, tables: readonly TableName[]): Record<string, number> {
  const count = (value: unknown): number => {
    if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return 0
    const found = 'others' in value ? Object.keys(value.others as object).length : 0
    return found + Object.values(value).reduce<number>((sum, each) => sum + count(each), 0)
  }
  return Object.fromEntries(
    tables.map((table) => [table, [...txn.prefix(table, '')].reduce((sum, row) => sum + count(row), 0)]),
  )
}

test("unknown fields from a newer version's log reach the state at every depth", () => {
  const { rows } = load([laterState(REAL['state.bin']!)])
  const store = makeStore(memoryRows())
  let index = 0
  rows.read((txn) => {
    for (const command of commandsOf(txn)) {
      const { result } = store.apply(++index, decodeCommand(encodeCommand(command)) as Command)
      assert.notEqual(result.kind, 'failed', `${command.type}: ${JSON.stringify(result)}`)
    }
    const tables = [
      ...(['nodes', 'services', 'checks', 'coordinates', 'sessions', 'acl-tokens', 'acl-policies'] as const),
      ...([
        'acl-roles',
        'acl-auth-methods',
        'acl-binding-rules',
        'prepared-queries',
        'autopilot',
        'intentions',
      ] as const),
      ...(['ca-roots', 'ca-provider-state', 'ca-config', 'config-entries', 'federation-states'] as const),
    ]
    const expected = others(txn, tables)
    for (const [table, count] of Object.entries(expected)) assert.ok(count > 0, table)
    assert.deepEqual(
      store.read((now) => others(now, tables)),
      expected,
    )
  })
})
