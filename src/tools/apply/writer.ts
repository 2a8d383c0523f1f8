/**
 * Makes the writes of one run. The run begins by replacing the head of the set's inventory, and every later write
 * checks that the head is still its own. So of two runs at once, only the later one goes on, and a killed run blocks
 * nobody.
 */
import { randomUUID } from 'node:crypto'
import type { AclResource } from '../../api/endpoints/acl.ts'
import type { KVOp } from '../../api/endpoints/txn.ts'
import { ApiError, type ConfigEntry, type Consul, type PreparedQuery } from '../../api/index.ts'
import type { Index } from '../../base/text/units.ts'
import { globalProtocol } from '../../core/discovery-chain/discovery-chain.ts'
import { headKey } from '../../model/kv/inventory.ts'
import { entryName, readDefinition } from './cluster.ts'
import { fitsTransaction } from './core/batches.ts'
import { rowOf } from './core/definitions.ts'
import { encodeInventory, type Inventory, type StoredInventory } from './core/inventory.ts'
import { type Change, type Definition, type Fields, type Key, subjectOf, titleOf } from './core/items.ts'
import { isUnchanged } from './core/plan.ts'

/** A write was not made, because its condition failed. */
export class Conflict extends Error {
  override name = 'Conflict'
}

/** The status of a gateway's entry can change between a read and the write. */
const ATTEMPTS_MAX = 5
/** Any others go with the next write of the inventory. */
const FOLDERS_DELETED_MAX = 32

export class Writer {
  readonly #consul: Consul
  readonly #set: string
  #stored: Pick<StoredInventory, 'index' | 'folder' | 'folders'>
  #hasAclCas = false

  constructor(consul: Consul, set: string, stored: StoredInventory) {
    this.#consul = consul
    this.#set = set
    this.#stored = stored
  }

  /** @returns the index of that write, which precedes every change of the run */
  async begin(inventory: Inventory): Promise<Index> {
    this.#hasAclCas = (await this.#consul.features().catch((): string[] => [])).includes('acl-cas')
    await this.record(inventory)
    return this.#stored.index
  }

  /** Replaces the inventory. @throws Conflict */
  async record(inventory: Inventory): Promise<void> {
    const { head, folder, parts } = encodeInventory(this.#set, inventory, randomUUID())
    const { index, folders } = this.#stored
    if (folder !== this.#stored.folder) for (const { key, value } of parts) await this.#consul.kv.put(key, value)
    const unused = folders.filter((each) => each !== folder)
    const { committed, results, errors } = await this.#transact([
      { Verb: 'cas', Key: headKey(this.#set), Value: head, Index: index },
      ...unused.slice(0, FOLDERS_DELETED_MAX).map((Key): KVOp => ({ Verb: 'delete-tree', Key })),
    ])
    if (!committed) throw this.#refusal(errors[0]?.What)
    const remaining = [folder, ...unused.slice(FOLDERS_DELETED_MAX)]
    this.#stored = { index: Number(results[0]?.KV?.ModifyIndex), folder, folders: remaining }
  }

  /** @param batch as `batchesOf` makes it @throws Conflict */
  async write(batch: readonly Change[], txnBytesMax: number): Promise<void> {
    const change = batch[0]!
    const isKey = subjectOf(change).kind === 'key'
    if (isKey && fitsTransaction(change, txnBytesMax)) return this.#writeKeys(batch)
    await this.#writeKeys([])
    if (!(await (isKey ? this.#writeLargeKey(change) : this.#writeDefinition(change)))) throw changedError(change)
  }

  #transact(operations: readonly KVOp[]) {
    return this.#consul.txn(operations.map((KV) => ({ KV })))
  }

  #refusal(reason = ''): Conflict {
    const cause = `another apply of the set "${this.#set}" has begun since the plan was made, or a snapshot was restored`
    return new Conflict(isDenial(reason) ? reason : cause)
  }

  async #writeKeys(batch: readonly Change[]): Promise<void> {
    const operations = batch.map(({ before, after }): KVOp => {
      const Index = before?.stored?.index ?? 0
      if (after?.kind !== 'key') return { Verb: 'delete-cas', Key: before!.name, Index }
      return { Verb: 'cas', Key: after.name, Value: after.value, Flags: after.flags, Index }
    })
    const fence: KVOp = { Verb: 'check-index', Key: headKey(this.#set), Index: this.#stored.index }
    const [error] = (await this.#transact([fence, ...operations])).errors
    if (error === undefined) return
    throw error.OpIndex === 0 || isDenial(error.What)
      ? this.#refusal(error.What)
      : changedError(batch[error.OpIndex - 1]!)
  }

  #writeLargeKey({ before, after }: Change): Promise<boolean> {
    const { name, value, flags } = after as Key
    return this.#consul.kv.put(name, Uint8Array.from(value), { flags, cas: before?.stored?.index ?? 0 })
  }

  /** Compares just before writing, which is all that can be done where the servers have no check-and-set. */
  async #writeDefinition({ before, after }: Change): Promise<boolean> {
    const [planned, next] = [before, after] as (Definition | undefined)[]
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const current = await readDefinition(this.#consul, (planned ?? next)!)
      if (!isUnchanged(planned, current)) return false
      if (await this.#replace(current, next)) return true
    }
    return false
  }

  /** @returns false if the check-and-set has failed */
  async #replace(current: Definition | undefined, next: Definition | undefined): Promise<boolean> {
    const { acl, config, query, failover, kvReplication } = this.#consul
    const subject = (next ?? current)!
    const { index: cas = 0, uuid: ID = '' } = current?.stored ?? {}
    const body = requestBody(subject)
    if (subject.kind === 'config') {
      if (next === undefined) return config.delete(String(body.Kind), entryName(subject), { cas })
      return config.set(body as ConfigEntry, { cas })
    }
    if (subject.kind === 'query') {
      const definition = body as Fields & PreparedQuery
      if (next === undefined) await query.delete(ID)
      else if (current === undefined) await query.create(definition)
      else await query.update({ ...definition, ID })
      return true
    }
    if (subject.kind === 'failover') {
      await (next ? failover.set({ ...body, Service: subject.name }) : failover.delete(subject.name))
      return true
    }
    if (subject.kind === 'replicated-prefix') {
      await (next ? kvReplication.set(subject.name) : kvReplication.delete(subject.name))
      return true
    }
    const resources = {
      policy: acl.policies,
      role: acl.roles,
      'auth-method': acl.authMethods,
      'binding-rule': acl.bindingRules,
    }
    const resource: AclResource<unknown, object, unknown> = resources[subject.kind]
    const [id, options] = [ID || subject.name, this.#hasAclCas ? { cas } : {}]
    try {
      if (next === undefined) await resource.delete(id, options)
      else if (current === undefined) await resource.create(body, options)
      else await resource.update(id, body, options)
      return true
    } catch (error) {
      if (!(error instanceof ApiError) || ![409, 501].includes(error.status)) throw error
      // The agent has the feature, and a server does not.
      if (error.status === 501) this.#hasAclCas = false
      return false
    }
  }
}

const isDenial = (reason: string) => reason.startsWith('Permission denied')

function changedError(change: Change): Conflict {
  return new Conflict(`${titleOf(subjectOf(change))} has changed since the plan was made`)
}

function requestBody({ kind, fields }: Definition): Fields {
  if (kind === 'role')
    return { ...fields, Policies: (fields.Policies as string[] | undefined)?.map((Name) => ({ Name })) }
  // Without this field, Consul 1.16 checks the discovery chains as if the entry set no protocol.
  if (fields.Kind === 'proxy-defaults') return { ...fields, Protocol: globalProtocol(rowOf(kind, fields)) }
  return fields
}
