/**
 * A watcher always follows its result. Under random commands of every type, for every read method and kind of token: a
 * commit that changes the result fires the read's watch and raises its index. And the events of every subscription
 * topic add up to the result of a fresh read.
 *
 * `PROCONSUL_WATCH_SEEDS=5000` makes a long run, and `PROCONSUL_WATCH_SEED` sets the first seed.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { healthHistoryMethods } from '../../src/core/methods/catalog/health-history.ts'
import { sharedNodeMethods } from '../../src/core/methods/catalog/shared-node.ts'
import { methods } from '../../src/core/methods/index.ts'
import type { MethodTable, Read } from '../../src/core/methods/table.ts'
import { eventsOf } from '../../src/core/store/catalog/history-events.ts'
import { STATUS_CHANGES_KEY, StatusChanges } from '../../src/core/store/catalog/status-changes.ts'
import type { Change, Store } from '../../src/core/store/store.ts'
import { ENTRY_TOPICS, SERVICE_HEALTH, SERVICE_HEALTH_CONNECT } from '../../src/model/catalog/subscribe.ts'
import type { Command } from '../../src/model/command.ts'
import type { Method } from '../../src/model/rpc.ts'
import { encodeState, StateReader } from '../../src/wire/archive/snapshot.ts'
import { CommandGenerator } from '../interop/log/fixture.ts'
import { textOf, withoutZeroValues } from '../interop/log/records.ts'
import { makeCluster } from '../support/cluster.ts'
import { COMMAND_TYPES, initialCommands, MIXTURES } from './watchers/commands.ts'
import { QUERIES, randomToken, TOKENS, WITH_MANY_OPTIONS, WITHOUT_INDEX } from './watchers/queries.ts'
import { Subscriptions, TOPICS } from './watchers/subscriptions.ts'
import { Watcher } from './watchers/watcher.ts'

const FIRST_SEED = Number(process.env.PROCONSUL_WATCH_SEED ?? 1)
const SEEDS = Number(process.env.PROCONSUL_WATCH_SEEDS ?? 104)
const COMMANDS = 60
const MANY = 5

interface Follower {
  /** The method or topic. */
  subject: string
  name: string
  state: { changes: number; check(changes?: readonly Change[]): string | undefined }
}

/** The method table of a server, which records the status changes of checks. */
function serverMethods(store: Store): MethodTable {
  const record = new StatusChanges(() => 0, 0)
  store.onCommit((commit) => {
    const events = store.read((txn) => eventsOf(commit, txn, { date: () => 0, redact: (text) => text }))
    if (record.record(commit, events, 'live')) store.notify(STATUS_CHANGES_KEY)
  })
  return { ...methods, ...healthHistoryMethods(record), ...sharedNodeMethods('n1') }
}

/** A state from a snapshot lacks the rows that are derived from commits. */
function reload(store: Store): void {
  const { rows, applied } = store.snapshot()
  store.restore(applied, (txn) => {
    const reader = new StateReader(txn)
    for (const chunk of encodeState(rows, applied)) reader.push(chunk)
    reader.finish()
  })
  rows.release()
}

function openWatchers(gen: CommandGenerator, store: Store): Follower[] {
  const table = serverMethods(store)
  return (Object.keys(QUERIES) as Method[]).flatMap((method) =>
    Array.from({ length: WITH_MANY_OPTIONS.includes(method) ? MANY : 1 }, () => {
      const [args, token] = [QUERIES[method]!(gen), randomToken(gen)]
      const query = { method, definition: table[method] as Read<Method>, args, authorizer: TOKENS[token]! }
      const name = `${textOf(withoutZeroValues(args))}, ${token} token`
      return { subject: method, name, state: new Watcher(store, query) }
    }),
  )
}

function openSubscriptions(gen: CommandGenerator, subscriptions: Subscriptions): Follower[] {
  return [...TOPICS, SERVICE_HEALTH, SERVICE_HEALTH_CONNECT, SERVICE_HEALTH_CONNECT].map((topic) => {
    const state = subscriptions.open(gen, topic)
    return { subject: `topic ${topic}`, name: state.name, state }
  })
}

/**
 * @param violations receives the first violation of each method and topic
 * @param covered receives the types of the applied commands, and the methods and topics whose result has changed
 */
function run(seed: number, violations: Map<string, string>, covered: Set<string>): void {
  const gen = new CommandGenerator(seed, '1.16.4')
  const cluster = makeCluster({ applied: 1 })
  const { store } = cluster
  const apply = (command: Command) => {
    const commit = store.apply(gen.index, { ...command, stamp: { time: 1000 * gen.index, accessor: '' } })
    if (commit.result.kind !== 'failed') covered.add(command.type)
    gen.index += 1
    return commit
  }
  gen.index = store.applied + 1
  for (const command of initialCommands(gen)) apply(command)
  const randomCommand = () => store.read((txn) => gen.one(MIXTURES[seed % MIXTURES.length]!)(gen, txn))
  for (let left = gen.one([0, 20, 60]); left > 0; left--) apply(randomCommand())
  if (gen.chance(0.3)) reload(store)
  const subscriptions = new Subscriptions(cluster)
  let followers = openWatchers(gen, store)
  const subscribeAt = gen.int(COMMANDS / 3)
  for (let step = 0; step < COMMANDS; step++) {
    if (step === subscribeAt) followers.push(...openSubscriptions(gen, subscriptions))
    const command = randomCommand()
    const { index, changes } = apply(command)
    if (changes.length === 0 && command.type !== 'KVHistory') continue
    // Otherwise the events of several commits are coalesced.
    const isFlushed = gen.chance(0.7)
    if (isFlushed) subscriptions.flush()
    followers = followers.filter(({ subject, name, state }) => {
      // As in Consul, a client must return before the tombstones of its prefix are collected.
      if (command.type === 'Tombstone' && state instanceof Watcher && subject.startsWith('KVS.List'))
        state.order.forget()
      if (!isFlushed && !(state instanceof Watcher)) return true
      const violation = state.check(command.type === 'KVHistory' ? undefined : changes)
      if (state.changes > 0) covered.add(subject)
      if (violation === undefined) return true
      const cause = `${command.type} ${textOf(withoutZeroValues(command.body))}`
      const text = `seed ${seed}, ${subject} ${name}: ${violation}, at ${index} after ${cause}`
      if (!violations.has(subject)) violations.set(subject, text)
      return false
    })
  }
}

test('every read method has a query', () => {
  const reads = (Object.keys(methods) as Method[]).filter((method) => methods[method].kind === 'read')
  assert.deepEqual([...Object.keys(QUERIES), ...WITHOUT_INDEX].sort(), reads.sort())
})

test('a commit that changes a result fires its watch, raises its index, and reaches its subscribers', () => {
  const violations = new Map<string, string>()
  const covered = new Set<string>()
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) run(seed, violations, covered)
  if (violations.size > 0) assert.fail([...violations.values()].join('\n'))
  if (process.env.PROCONSUL_WATCH_SEED !== undefined) return
  const topics = TOPICS.filter((topic) => ENTRY_TOPICS.get(topic) !== null).map((topic) => `topic ${topic}`)
  const missing = [...COMMAND_TYPES, ...Object.keys(QUERIES), ...topics].filter((each) => !covered.has(each))
  assert.deepEqual(missing, [], 'every command was applied, and every result has changed')
})
