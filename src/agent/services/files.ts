/**
 * Queues the changes of persisted registrations, and stores those of each request as one transaction (journal.ts). The
 * state of a TTL check only spares it a critical status after a restart, so it is no part of a transaction, and a
 * heartbeat neither fails with the disk nor waits long for it. One that only renews a stored status does not wait at
 * all, and a crash before its write leaves the same status with its previous expiry.
 */
import type { Log } from '../../base/logging/log.ts'
import type { Millis } from '../../base/text/units.ts'
import type { FileChange, PersistedFiles } from '../../core/local/local.ts'
import type { Clock, DiskHung } from '../../host/disk/hang-watch.ts'
import { HUNG_FILES_MAX } from '../../host/disk/watched-disk.ts'
import { settledWithin } from '../../host/sleep.ts'
import { fileName } from './file-names.ts'
import { type Failure, type FileWriter, fileWriter, type SmallFiles } from './file-writer.ts'
import { type Contents, onlyRemoves } from './journal.ts'

/** On a healthy disk, a new status of a check is durable when its heartbeat is acknowledged. */
export const STATE_WAIT_MS: Millis = 100

export interface LocalFiles {
  /** Reads all persisted registrations, and rolls back a transaction that a crash has interrupted. */
  read(): Promise<PersistedFiles>
  /** Sets the IDs of the services in the configuration files. */
  configure(services: string[]): void
  /** Stores all of the changes or none. @param ticket identifies the request */
  store(changes: FileChange[], ticket?: number): void
  /**
   * Resolves when the queued changes of registrations have finished, and rejects if this request's failed. Call it once
   * per request.
   */
  written(ticket?: number): Promise<void>
  /** Finishes all queued changes, unless the disk hangs. */
  close(): Promise<void>
}

interface Batch {
  definitions: Contents
  states: Contents
  isRenewal?: true
  done: Promise<Failure>
  finish(failure?: Failure): void
}

export function localFiles(disk: SmallFiles, clock: Clock, log: Log): LocalFiles {
  const writer = fileWriter(disk, log, onHang)
  /** The batches that have not started, in order. */
  const queue = new Set<Batch>()
  /** Those of heartbeats, by file. A heartbeat replaces the value, which bounds the queue. */
  const heartbeats = new Map<string, Batch>()
  /** The newest renewal of each file. */
  const renewals: Contents = new Map()
  const byTicket = new Map<number, Batch | 'renewal'>()
  let running: Batch | undefined
  let lastRegistration: Promise<unknown> = Promise.resolve()
  /** While the disk hangs, requests fail at once. Their changes and rollbacks merge into one batch for its return. */
  let hang: { error: DiskHung; backlog: Batch } | undefined

  function store(changes: FileChange[], ticket?: number): void {
    let batch = batchOf(changes)
    const isBeat = isHeartbeat(batch)
    if (isBeat && changes[0]!.isRenewal) return renew(batch.states, ticket)
    for (const [name, text] of batch.states) {
      renewals.delete(name)
      // A later state must be written after the removal.
      if (!isBeat) heartbeats.delete(name)
      else if (hang === undefined) {
        batch = heartbeats.get(name) ?? batch
        batch.states.set(name, text)
        heartbeats.set(name, batch)
      }
    }
    if (!isBeat) lastRegistration = batch.done
    if (ticket !== undefined) byTicket.set(ticket, batch)
    enqueue(batch)
  }

  function renew(states: Contents, ticket?: number): void {
    for (const [name, text] of states) {
      renewals.set(name, text)
      // The status that it renews may still be on its way.
      const pending = heartbeats.get(name) ?? (running?.states.has(name) && !running.isRenewal ? running : undefined)
      if (ticket !== undefined) byTicket.set(ticket, pending ?? 'renewal')
    }
    if (running === undefined) void drain()
  }

  function enqueue(batch: Batch): void {
    if (hang !== undefined) {
      merge(hang.backlog, batch)
      return batch.finish(hang)
    }
    queue.add(batch)
    if (running === undefined) void drain()
  }

  async function drain(): Promise<void> {
    for (running = takeNext(queue, renewals); running !== undefined; running = takeNext(queue, renewals, running)) {
      for (const name of running.states.keys()) if (heartbeats.get(name) === running) heartbeats.delete(name)
      running.finish(await write(writer, running))
    }
  }

  function onHang(error: DiskHung): () => void {
    hang = { error, backlog: newBatch() }
    running?.finish(hang)
    for (const batch of queue) enqueue(batch)
    queue.clear()
    heartbeats.clear()
    queue.add(hang.backlog)
    return () => {
      hang = undefined
    }
  }

  return {
    async read() {
      const { files, renames } = await writer.read()
      // Any transaction starts with the rollback.
      const batch = newBatch(renames)
      lastRegistration = batch.done
      enqueue(batch)
      return files
    },
    configure: writer.configure,
    store,
    async written(ticket = -1) {
      const batch = byTicket.get(ticket)
      byTicket.delete(ticket)
      if (batch === undefined) await lastRegistration
      else if (batch !== 'renewal') await outcomeOf(batch, clock)
    },
    async close() {
      enqueue({ ...newBatch(), states: new Map(renewals) })
      renewals.clear()
      store([])
      await lastRegistration
      writer.close()
    },
  }
}

function batchOf(changes: readonly FileChange[]): Batch {
  const batch = newBatch()
  for (const { folder, id, value } of changes) {
    const contents = folder === 'checks/state' ? batch.states : batch.definitions
    contents.set(fileName(folder, id), value === undefined ? null : JSON.stringify(value))
  }
  return batch
}

/** Renewals and other changes take turns, so that no stream of the one holds back the other. */
function takeNext(queue: Set<Batch>, renewals: Contents, last?: Batch): Batch | undefined {
  const [batch] = queue
  const [renewal] = renewals
  if (renewal === undefined || (batch !== undefined && last?.isRenewal)) {
    if (batch !== undefined) queue.delete(batch)
    return batch
  }
  renewals.delete(renewal[0])
  return { ...newBatch(), states: new Map([renewal]), isRenewal: true }
}

async function write(writer: FileWriter, batch: Batch): Promise<Failure> {
  const failure = isHeartbeat(batch) ? undefined : await writer.commit(batch.definitions)
  if (failure !== undefined && !onlyRemoves(batch.definitions)) return failure
  await writer.putStates(batch.states)
  return failure
}

async function outcomeOf(batch: Batch, clock: Clock): Promise<void> {
  if (isHeartbeat(batch)) return void (await settledWithin(clock, STATE_WAIT_MS, batch.done))
  const failure = await batch.done
  if (failure !== undefined) throw failure.error
}

function newBatch(definitions: Contents = new Map()): Batch {
  let finish: Batch['finish'] = () => {}
  const done = new Promise<Failure>((resolve) => {
    finish = resolve
  })
  return { definitions, states: new Map(), done, finish }
}

function isHeartbeat({ definitions, states }: Batch): boolean {
  return definitions.size === 0 && states.size === 1 && !onlyRemoves(states)
}

/** A full backlog takes only the batches that add no definition to it, such as rollbacks. */
function merge(backlog: Batch, { definitions, states }: Batch): void {
  const isFull = backlog.definitions.size >= HUNG_FILES_MAX
  if (isFull && [...definitions.keys()].some((name) => !backlog.definitions.has(name))) return
  for (const [name, text] of definitions) backlog.definitions.set(name, text)
  for (const [name, text] of states) backlog.states.set(name, text)
}
