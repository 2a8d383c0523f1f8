/**
 * A naive model of the KV history: a full copy of all keys after every command that changed one, each linked to the
 * copy before it. It is filled from the current keys alone, and checks what a server's history reads return.
 */
import assert from 'node:assert/strict'
import type { Random } from '../../src/base/random.ts'
import { allowAll } from '../../src/core/acl/authorizer.ts'
import { methods } from '../../src/core/methods/index.ts'
import type { Read } from '../../src/core/methods/table.ts'
import type { ReadTxn } from '../../src/core/store/engine/rows.ts'
import type { Store } from '../../src/core/store/store.ts'
import type { Command, Stamp } from '../../src/model/command.ts'
import type { KeyVersion, RetentionRule } from '../../src/model/kv/history.ts'
import type { DirEntry } from '../../src/model/kv/kv.ts'
import type { Args, Method } from '../../src/model/rpc.ts'

/** All keys after one command. */
export interface State {
  index: number
  parent: State | undefined
  keys: Map<string, DirEntry>
  changed: string[]
  stamp: Stamp | undefined
  /** The stamp's time, or a higher one of an earlier command. */
  time: number
  rules: RetentionRule[]
}

const EMPTY: State = { index: 0, parent: undefined, keys: new Map(), changed: [], stamp: undefined, time: 0, rules: [] }

const text = (value: Uint8Array | null) => (value === null ? '' : Buffer.from(value).toString('latin1'))
const show = ({ Key, Value, Flags, Session, LockIndex, CreateIndex, ModifyIndex }: DirEntry) =>
  `${Key} ${text(Value)} ${Flags} ${Session} ${LockIndex} ${CreateIndex} ${ModifyIndex}`
const showVersion = (version: KeyVersion) =>
  version.Deleted ? `${version.Key} deleted ${version.ModifyIndex}` : show(version)
const showChange = ({ keys, index }: State, key: string) =>
  keys.has(key) ? show(keys.get(key)!) : `${key} deleted ${index}`

export const under = ({ keys }: State, key: string, isTree: boolean) =>
  [...keys.values()].filter(({ Key }) => (isTree ? Key.startsWith(key) : Key === key))

function read<M extends Method>(txn: ReadTxn, method: M, args: Args<M>) {
  return (methods[method] as Read<M>).run(txn, args, allowAll)
}

function ruleOf({ rules }: State, key: string): RetentionRule | undefined {
  return rules.findLast(({ Prefix }) => key.startsWith(Prefix))
}

export class Model {
  /** By the index of the KV table, which identifies a state also across snapshot restores. */
  private readonly states = new Map<number, State>([[0, EMPTY]])
  /** What the cluster really had after each command. */
  readonly at = new Map<number, State>()
  readonly counts = { exact: 0, gone: 0, versions: 0, changes: 0 }

  /** Follows the commands that a store applies. */
  observe(store: Store): void {
    let command: Command
    let before: State
    const start = store.start.bind(store)
    store.start = (index, next) => {
      command = next
      before = store.read((txn) => this.stateOf(txn))
      return start(index, next)
    }
    store.onCommit(({ index }) =>
      store.read((txn) => {
        if (txn.tableIndex('kvs') === index && !this.states.has(index)) this.add(txn, before, index, command.stamp)
        this.at.set(index, this.stateOf(txn))
      }),
    )
  }

  private add(txn: ReadTxn, parent: State, index: number, stamp: Stamp | undefined): void {
    const keys = new Map<string, DirEntry>()
    for (const entry of txn.prefix('kvs', '')) {
      keys.set(entry.Key, entry.ModifyIndex === index ? entry : parent.keys.get(entry.Key)!)
    }
    const changed = [...new Set([...keys.keys(), ...parent.keys.keys()])]
      .filter((key) => keys.get(key) !== parent.keys.get(key))
      .sort()
    const { retention } = txn.history()
    const time = retention?.time ?? 0
    assert(time >= parent.time && (retention === undefined || time >= (stamp?.time ?? 0)), 'time went back')
    const rules = retention?.rules.map(({ limits }) => limits) ?? []
    this.states.set(index, { index, parent, keys, changed, stamp, time, rules })
  }

  private stateOf(txn: ReadTxn): State {
    return this.states.get(txn.tableIndex('kvs')) ?? assert.fail('a reader saw a command that is only partly applied')
  }

  /** The states that led to this one, newest first. */
  private timeline(txn: ReadTxn): State[] {
    const states: State[] = []
    for (let state: State | undefined = this.stateOf(txn); state !== undefined; state = state.parent) states.push(state)
    return states
  }

  /**
   * The list is the newest part of the true one.
   * @param isComplete nothing but the rule's number of versions may have dropped any
   */
  checkVersions(txn: ReadTxn, Key: string, isComplete: boolean): void {
    const all = this.timeline(txn).filter(({ changed }) => changed.includes(Key))
    const found = read(txn, 'KVS.History', { Key, Before: 0, Limit: 0 }).Versions ?? []
    const expected = all.slice(0, found.length)
    assert.deepEqual(
      found.map(showVersion),
      expected.map((state) => showChange(state, Key)),
    )
    assert(found.length > 0 || !this.stateOf(txn).keys.has(Key), `${Key} lacks its current version`)
    for (const [at, { Time, AccessorID }] of found.entries()) {
      if (Time === 0 && at === found.length - 1) continue
      assert.deepEqual([Time, AccessorID], [expected[at]!.time, expected[at]!.stamp?.accessor], `origin of ${Key}`)
    }
    this.counts.versions += found.length
    const limit = txn.history().retention?.rules.findLast(({ prefix }) => Key.startsWith(prefix))?.limits.Versions
    if (limit) assert(found.length <= limit, `${Key} has too many versions`)
    if (!isComplete) return
    const recorded = all.filter((state) => ruleOf(state, Key) !== undefined).length
    assert(found.length >= Math.min(recorded, limit || recorded), `${Key} has ${found.length} of ${recorded} versions`)
  }

  /**
   * A read at a point is exact or gone, and the oldest point that it names can be read.
   * @param isComplete every change since the rule was set must be retained
   */
  checkPoint(txn: ReadTxn, Key: string, Recurse: boolean, isComplete: boolean, random: Random): void {
    const timeline = this.timeline(txn)
    const { applied, retention } = txn.history()
    const near = timeline[Math.floor(random.float() ** 3 * timeline.length)]!
    const ByTime = random.float() < 0.4
    const At = Math.max(0, (ByTime ? near.time : near.index) + random.int(5) - 2)
    if (!ByTime && At > applied) return
    const readAt = (At: number) => {
      const reply = read(txn, 'KVS.GetAt', { Key, Recurse, At, ByTime, KeysOnly: false, Separator: '' })
      if (reply.Gone !== null) {
        assert.equal(reply.Entries, null)
        return reply.Gone
      }
      const state = timeline.find(({ index, time }) => (ByTime ? time : index) <= At)!
      const found = (reply.Entries ?? []).map(show)
      assert.deepEqual(found, under(state, Key, Recurse).map(show), `${Key} at ${At}`)
      const real = ByTime || !Recurse ? undefined : this.at.get(At)
      if (real !== undefined) assert.deepEqual(found, under(real, Key, true).map(show), `a restore hides ${At}`)
      return undefined
    }
    const gone = readAt(At)
    this.counts[gone === undefined ? 'exact' : 'gone'] += 1
    if (gone === undefined) return
    const oldest = ByTime ? gone.OldestTime : gone.OldestIndex
    const isGap = (reason: string) => reason.includes('gap')
    if (gone.Reason.includes('reach back')) {
      assert(oldest > At, `${At} is not before the oldest point ${oldest} of ${Key}`)
      const again = readAt(oldest)
      assert(again === undefined || isGap(again.Reason), `the oldest point ${oldest} of ${Key} is gone`)
    }
    if (isGap(gone.Reason)) assert(retention!.gaps.some(({ beforeIndex }) => beforeIndex > 0))
    else if (isComplete) {
      const first = timeline.findLast((state) => ruleOf(state, Key) !== undefined)
      assert(first === undefined || At < (ByTime ? first.time : first.index), `${Key} at ${At}: ${gone.Reason}`)
    }
  }

  /** No index shows other keys than the cluster had then, also if a snapshot was restored since. */
  checkEveryIndex(txn: ReadTxn, Key: string): void {
    for (const [At, real] of this.at) {
      if (At > txn.history().applied) continue
      const { Entries, Gone } = read(txn, 'KVS.GetAt', {
        Key,
        Recurse: true,
        At,
        ByTime: false,
        KeysOnly: false,
        Separator: '',
      })
      if (Gone === null)
        assert.deepEqual((Entries ?? []).map(show), under(real, Key, true).map(show), `${Key} at ${At}`)
    }
  }

  /** The feed lists every change after an index, in batches, or is gone. */
  checkChanges(txn: ReadTxn, Key: string, random: Random): void {
    const timeline = this.timeline(txn)
    const from = timeline[Math.floor(random.float() ** 3 * timeline.length)]!.index
    const expected = timeline
      .filter(({ index }) => index > from)
      .reverse()
      .flatMap((state) => state.changed.filter((key) => key.startsWith(Key)).map((key) => showChange(state, key)))
    const found: string[] = []
    const Limit = 1 + random.int(5) + (expected.length >> 2)
    for (let After = from, AfterKey = '', Checked = 0, more = true; more;) {
      const batch = read(txn, 'KVS.Changes', { Key, After, AfterKey, Checked, Now: false, Limit })
      if (batch.Gone !== null) return
      found.push(...(batch.Changes ?? []).map(showVersion))
      ;[After, AfterKey, Checked, more] = [batch.Through, batch.ThroughKey, batch.Checked, batch.More]
    }
    assert.deepEqual(found, expected, `changes of ${Key} after ${from}`)
    this.counts.changes += found.length
  }

  /** A restore at `index` gave the keys the values and flags that they had at the index `at`. */
  checkRestore(key: string, isTree: boolean, at: number, index: number): void {
    const restored = this.at.get(index)!
    let past = restored
    while (past.index > at) past = past.parent!
    // The end of a session does not wait for a restore, so a key that it needed not write may be gone.
    const isLocked = (Key: string) => Boolean(past.keys.get(Key)?.Session)
    const values = (state: State) =>
      under(state, key, isTree).flatMap(({ Key, Value, Flags }) =>
        isLocked(Key) ? [] : `${Key} ${text(Value)} ${Flags}`,
      )
    assert.deepEqual(values(restored), values(past), `restore of ${key} to ${at}`)
    for (const each of restored.changed) assert(!restored.parent!.keys.get(each)?.Session, `${each} was locked`)
  }
}
