/** The sequential model: one store, on which the product's own methods run one at a time, without Raft or a network. */

import { drain } from '../../../src/base/slices.ts'
import type { Authorizer } from '../../../src/core/acl/authorizer.ts'
import { planRestore } from '../../../src/core/methods/kv/history.ts'
import { renewal } from '../../../src/core/methods/kv/session.ts'
import { tokenBySecret } from '../../../src/core/store/acl/acl-reads.ts'
import { checkKey } from '../../../src/core/store/engine/tables.ts'
import { declarations } from '../../../src/core/store/sites/declarations.ts'
import { VIRTUAL_IPS } from '../../../src/model/cluster/system-metadata.ts'
import { ConsulError } from '../../../src/model/errors.ts'
import type { Args, Method, Reply } from '../../../src/model/rpc.ts'
import { NO_TXN_OP } from '../../../src/model/txn.ts'
import { RestoreEncoder } from '../../../src/wire/raft/restore.ts'
import { makeCluster } from '../../support/cluster.ts'
import { type Call, type Operation, type ReplyOf, refusalOf, resultOf } from './history.ts'

/** It is no management token, for which some methods skip their look at the state. */
const MAY_DO_ALL: Authorizer = { all: false, allowed: () => true }

type Handlers = { [M in Method]?: (args: Args<M>) => unknown }

export class Model {
  readonly #cluster = makeCluster()
  readonly #replies = new Map<Operation, unknown>()
  /** The operation that wrote each index. */
  readonly #writers = new Map<number, number>()

  constructor() {
    const { store, env, apply } = this.#cluster
    env.now = Date.UTC(2026, 0, 1)
    const Entry = { Key: VIRTUAL_IPS, Value: 'true', CreateIndex: 0, ModifyIndex: 0 }
    apply({ type: 'SystemMetadata', body: { Datacenter: 'dc1', Op: 'upsert', Entry } })
    // The leader stamps the commands that the KV history records.
    const applyAsItIs = store.apply.bind(store)
    store.apply = (index, command) => applyAsItIs(index, { stamp: { time: env.now, accessor: '' }, ...command })
  }

  /** Changes with every command. */
  get version(): number {
    return this.#cluster.store.applied
  }

  /** @returns the result, as history.ts describes it */
  run(operation: Operation): string {
    const { version } = this
    let ids = 0
    this.#cluster.env.uuid = () => `11111111-0000-4000-8000-${String(10 * operation.id + ids++).padStart(12, '0')}`
    try {
      const reply = this.#call(operation)
      if (operation.isReferenced) this.#replies.set(operation, reply)
      return resultOf(operation, reply)
    } catch (error) {
      return refusalOf(error)
    } finally {
      if (this.version > version) this.#writers.set(this.version, operation.id)
    }
  }

  /** Equal for two models that give the same results from now on. @param reads show all of the subject's state */
  fingerprint(reads: readonly Call[]): string {
    const state = reads.map((read) => {
      try {
        return this.#call(read)
      } catch (error) {
        return refusalOf(error)
      }
    })
    const replies = [...this.#replies].sort(([a], [b]) => a.id - b.id).map(([, reply]) => reply)
    return JSON.stringify([state, replies], (name, value) => {
      if (name === 'Index' || typeof value === 'bigint') return undefined
      return /(Create|Modify|Policy|Status)Index$/.test(name) ? this.#writers.get(value) : value
    })
  }

  readonly #replyOf = ((earlier: Operation) => this.#replies.get(earlier)) as ReplyOf

  #call({ method, args: argsOf }: Call): unknown {
    const { store } = this.#cluster
    const args = argsOf(this.#replyOf)
    const { Token } = args as { Token?: string }
    if (Token !== undefined && store.read((txn) => tokenBySecret(txn, Token)) === undefined)
      throw new ConsulError('acl-not-found')
    const handler = this.#handlers[method] as ((args: unknown) => unknown) | undefined
    return handler ? handler(args) : this.#cluster.call(method, args, MAY_DO_ALL)
  }

  /** What the agent's handlers do to the state. */
  readonly #handlers: Handlers = {
    'Operator.AutopilotGetConfiguration': () => this.#cluster.store.read((txn) => txn.get('autopilot', 'config')),

    'Session.Renew': (args) => this.#cluster.store.read((txn) => renewal(txn, args, MAY_DO_ALL)),

    'Agentless.Renew': ({ Node, CheckID, Status }): Reply<'Agentless.Renew'> => {
      const check = this.#cluster.store.read((txn) => txn.get('checks', checkKey(Node, CheckID)))
      if (check === undefined) return { Outcome: 'unknown' }
      const Ops = [{ ...NO_TXN_OP, Check: { Verb: 'set' as const, Check: { ...check, Status } } }]
      if (check.Status !== Status) this.#cluster.apply({ type: 'Txn', body: { Datacenter: 'dc1', Ops } })
      return { Outcome: 'renewed' }
    },

    'KVReplication.List': () => ({
      Replications: this.#cluster.store.read((txn) => declarations(txn, 'prefix')).map(({ Prefix }) => ({ Prefix })),
    }),

    'KVS.Restore': (args) => {
      const encoder = new RestoreEncoder()
      const reply = this.#cluster.store.read((txn) =>
        drain(planRestore(txn, args, MAY_DO_ALL, (op) => encoder.add(op))),
      )
      const body = encoder.finish(args.Key)
      if (body.Count > 0 && reply.Gone === null) this.#cluster.apply({ type: 'KVRestore', body })
      return reply
    },
  }
}
