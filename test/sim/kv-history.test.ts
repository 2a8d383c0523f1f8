/**
 * Runs the KV history in simulated clusters under random faults, and compares it with a naive model. Clients change
 * keys in every way, restore, purge and change the retention, and the servers' wall clocks jump.
 * PROCONSUL_SIM_SEED=17 runs one seed, and PROCONSUL_SIM_SEEDS=500 many.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Random } from '../../src/base/random.ts'
import type { ReadTxn } from '../../src/core/store/engine/rows.ts'
import type { KVOp } from '../../src/model/kv/kv.ts'
import type { Args, Method, Reply } from '../../src/model/rpc.ts'
import type { TxnOp } from '../../src/model/txn.ts'
import type { Cluster } from '../../src/sim/cluster.ts'
import { RESTORES_EVERY, simulate, type Workload } from '../../src/sim/run.ts'
import { anEntry, aSession } from '../support/cluster.ts'
import { Model } from './kv-history-model.ts'

const ONLY = process.env.PROCONSUL_SIM_SEED
const SEEDS = Number(process.env.PROCONSUL_SIM_SEEDS ?? 6)
/** Every third run restores snapshots. */
const seeds = Array.from({ length: SEEDS }, (_, n) => (n % 3 === 2 ? (n + 1) * RESTORES_EVERY : n * RESTORES_EVERY + 1))

const NO_LIMITS = { Versions: 0, AgeMs: 0, Bytes: 0 }
const FIXED_RULES = [
  { ...NO_LIMITS, Prefix: 'h/all/', Bytes: 1 << 30 },
  { ...NO_LIMITS, Prefix: 'h/few/', Versions: 3 },
  { ...NO_LIMITS, Prefix: 'h/small/', Bytes: 1500 },
  { ...NO_LIMITS, Prefix: 'h/young/', AgeMs: 700 },
]
/** Their rules change, and their keys are purged. */
const CHANGING = ['h/', 'h/x/', 'h/x/a/', 'h/x/a/1']
const FOLDERS = [...FIXED_RULES.map(({ Prefix }) => Prefix), 'h/all/', 'h/x/', 'h/x/']
/** Enough keys for a bulk deletion, and enough bytes for a restore in several chunks. */
const LARGE = { prefix: 'h/all/large/', keys: 2100, value: 'v'.repeat(100) }
const NO_OP: TxnOp = { KV: null, Intention: null, Node: null, Service: null, Check: null, Session: null }

class HistoryWorkload implements Workload {
  readonly model = new Model()
  readonly counts = { restores: 0, largeRestores: 0, purges: 0 }
  readonly settings = {
    kvHistory: { started: (_: unknown, store: Parameters<Model['observe']>[0]) => this.model.observe(store) },
  }
  private cluster!: Cluster
  private random!: Random
  private values = 0
  private readonly hasLargeTree: boolean

  constructor(hasLargeTree: boolean) {
    this.hasLargeTree = hasLargeTree
  }

  start(cluster: Cluster): void {
    this.cluster = cluster
    this.random = cluster.random()
    const loop = async (pauseMs: number, step: () => Promise<unknown>) => {
      while (!cluster.faultsStopped) {
        await this.pause(this.random.float() * pauseMs)
        await step()
      }
    }
    const run = (pauseMs: number, step: () => Promise<unknown>) =>
      void loop(pauseMs, step).catch((error: Error) => cluster.checkers.fail(error.stack!.slice(0, 3000)))
    for (const token of ['ann', 'bob']) run(30, () => this.change(token))
    run(100, () => this.holdLocks())
    run(250, () => this.administer())
    run(150, () => this.restore(...this.target(), this.recentIndex()))
    run(100, () => this.check())
    if (this.hasLargeTree) run(1500, () => this.deleteAndRestoreLargeTree())
  }

  finish(): void {
    const { store } = this.cluster.leader()!.running!
    store.read((txn) => {
      this.model.checkEveryIndex(txn, 'h/all/a/')
      for (let round = 0; round < 30; round++) this.checkReads(txn)
      for (const { limits, bytes } of txn.history().retention?.rules ?? []) assert(bytes <= limits.Bytes)
      const young = txn.history().retention?.rules.find(({ limits }) => limits.Prefix === 'h/young/')
      assert.equal(young?.records ?? 0, 0, 'old versions were not compacted')
    })
  }

  private async change(Token: string): Promise<void> {
    const { random } = this
    const op = () => {
      const Op = this.pick<KVOp>(['set', 'set', 'set', 'set', 'set', 'cas', 'delete', 'delete-cas', 'delete-tree'])
      const Key = Op === 'delete-tree' ? this.prefix() : this.key()
      const ModifyIndex = this.cluster.leader()?.running?.store.read((txn) => txn.get('kvs', Key)?.ModifyIndex) ?? 0
      const Flags = random.float() < 0.2 ? 2n ** 64n - BigInt(1 + random.int(3)) : 0n
      return { Op, DirEnt: anEntry({ Key, Value: this.value(), Flags, ModifyIndex }) }
    }
    if (random.float() < 0.75) return void (await this.call('KVS.Apply', { Token, ...op() }))
    const Ops = Array.from({ length: 2 + random.int(5) }, op).map(({ Op, DirEnt }) => ({
      ...NO_OP,
      KV: { Verb: Op, DirEnt },
    }))
    await this.call('Txn.Apply', { Token, Ops })
  }

  /** Locks keys, and lets go of them in each possible way. */
  private async holdLocks(): Promise<void> {
    const [Token, Node] = ['cy', 'holder']
    await this.call('Catalog.Register', { Token, Node, Address: '10.1.0.2' })
    const Session = aSession({
      ID: '',
      Node,
      LockDelay: 0,
      Behavior: this.pick(['release', 'delete']),
      NodeChecks: null,
    })
    const ID = await this.call('Session.Apply', { Token, Op: 'create', Session })
    if (ID === undefined) return
    const entries = [this.key(), this.key()].map((Key) => anEntry({ Key, Value: this.value(), Session: ID }))
    for (const DirEnt of entries) await this.call('KVS.Apply', { Token, Op: 'lock', DirEnt })
    if (this.random.float() < 0.3) await this.call('KVS.Apply', { Token, Op: 'unlock', DirEnt: entries[0]! })
    if (this.random.float() < 0.5) await this.call('Catalog.Deregister', { Token, Node })
    else await this.call('Session.Apply', { Token, Op: 'destroy', Session: { ...Session, ID } })
  }

  private async administer(): Promise<void> {
    const { random, cluster } = this
    this.pick(cluster.servers).dateOffsetMs = random.int(2000) - 1000
    const rules = cluster.leader()?.running?.store.history.retention?.rules ?? []
    const missing = FIXED_RULES.filter(({ Prefix }) => !rules.some(({ prefix }) => prefix === Prefix))
    // No rule may cover the others' keys before they have their own.
    if (missing.length > 0) {
      for (const Rule of missing) await this.call('KVS.RetentionApply', { Op: 'set', Rule })
    } else if (random.float() < 0.3) {
      const Recurse = random.float() < 0.5
      const Key = Recurse ? this.pick(CHANGING.slice(1)) : this.key('h/x/')
      if (await this.call('KVS.Purge', { Key, Recurse })) this.counts.purges += 1
    } else {
      const limits = {
        Versions: this.pick([0, 0, 1, 2, 5]),
        AgeMs: this.pick([0, 0, 900]),
        Bytes: this.pick([900, 1e6, 1e6]),
      }
      const Rule = { Prefix: this.pick(CHANGING), ...limits }
      await this.call('KVS.RetentionApply', { Op: random.float() < 0.3 ? 'delete' : 'set', Rule })
    }
  }

  private async restore(Key: string, Recurse: boolean, At: number): Promise<number> {
    const reply = await this.call('KVS.Restore', { Token: 'dee', Key, Recurse, At, ByTime: false, DryRun: false })
    if (reply === undefined || reply.Index === 0) return 0
    this.model.checkRestore(Key, Recurse, At, reply.Index)
    this.counts.restores += 1
    return reply.Created
  }

  private async deleteAndRestoreLargeTree(): Promise<void> {
    const { prefix, keys, value } = LARGE
    const op = (Verb: KVOp, Key: string) => ({
      ...NO_OP,
      KV: { Verb, DirEnt: anEntry({ Key, Value: Buffer.from(value) }) },
    })
    if (this.counts.largeRestores > 0) return
    const written = await this.call('Txn.Apply', { Ops: Array.from({ length: keys }, (_, n) => op('set', prefix + n)) })
    const index = written?.Results?.[0]?.KV?.ModifyIndex
    const deletion = [op('set', `${prefix}7`), op('delete-tree', prefix), op('set', `${prefix}8`)]
    await this.call('Txn.Apply', { Ops: deletion })
    if (index !== undefined && (await this.restore(prefix, true, index)) > 2000) this.counts.largeRestores += 1
    await this.call('KVS.Apply', { Op: 'delete-tree', DirEnt: anEntry({ Key: prefix }) })
  }

  /** Reads a server's present, or a view that stays open while the server goes on. */
  private async check(): Promise<void> {
    const store = this.pick(this.cluster.servers).running?.store
    if (store === undefined) return
    if (this.random.float() < 0.5) return store.read((txn) => this.checkReads(txn))
    const { rows } = store.snapshot()
    await this.pause(this.random.float() * 200)
    this.checkReads(rows)
    rows.release()
  }

  private checkReads(txn: ReadTxn): void {
    const { model, random } = this
    for (let round = 0; round < 3; round++) {
      const key = this.key()
      model.checkVersions(txn, key, /^h\/(all|few)\//.test(key))
      const [target, isTree] = this.target()
      model.checkPoint(txn, target, isTree, target.startsWith('h/all/'), random)
    }
    model.checkChanges(txn, this.prefix(), random)
  }

  private key(folder = this.pick(FOLDERS)): string {
    return `${folder}${this.pick(['a/', 'é/'])}${this.random.int(3)}`
  }

  private prefix(): string {
    return this.random.float() < 0.05 ? 'h/' : this.pick(FOLDERS) + this.pick(['', 'a/', 'a/1'])
  }

  private target(): [key: string, isTree: boolean] {
    return this.random.float() < 0.4 ? [this.key(), false] : [this.prefix(), true]
  }

  private value(): Uint8Array | null {
    const draw = this.random.float()
    if (draw < 0.1) return null
    return Buffer.from(String(++this.values).repeat(draw < 0.15 ? this.random.int(400) : 1))
  }

  private recentIndex(): number {
    return Math.max(0, (this.cluster.leader()?.running?.store.applied ?? 0) - this.random.int(60))
  }

  private pick<T>(items: readonly T[]): T {
    return items[this.random.int(items.length)]!
  }

  private pause(ms: number): Promise<void> {
    return new Promise((resolve) => void this.cluster.world.after(ms, resolve))
  }

  /** @returns undefined if the call fails or takes too long */
  private call<M extends Method>(method: M, args: Args<M>): Promise<Reply<M> | undefined> {
    const server = (this.random.float() < 0.8 && this.cluster.leader()) || this.pick(this.cluster.servers)
    return new Promise((resolve) => {
      this.cluster.world.after(1000, () => resolve(undefined))
      server.live(() =>
        server.serve(
          (dispatch) => dispatch.call(method, args),
          (_, reply) => resolve(reply),
        ),
      )()
    })
  }
}

test('the history agrees with a naive model in every simulated run', async (context) => {
  const totals: Record<string, number> = {}
  for (const seed of ONLY === undefined ? seeds : [Number(ONLY)]) {
    const workload = new HistoryWorkload(seed % 5 < 2)
    const { violation, counts } = await simulate({ seed, workload })
    assert.equal(violation, undefined, `seed ${seed} (PROCONSUL_SIM_SEED=${seed}): ${violation}`)
    const { installs, restores: snapshotRestores, elections } = counts
    const all = { ...workload.counts, ...workload.model.counts, installs, snapshotRestores, elections }
    for (const [name, count] of Object.entries(all)) totals[name] = (totals[name] ?? 0) + count
  }
  context.diagnostic(JSON.stringify(totals))
  // Runs without these would prove nothing.
  if (ONLY === undefined) for (const [name, count] of Object.entries(totals)) assert(count > 0, `no ${name}`)
})
