/** Encodes a command as Consul does, and proposes it as one log entry or, if it is large, as several chunks. */
import type { Term } from '../../base/text/units.ts'
import type { RaftInput } from '../../core/raft/messages.ts'
import type { Host, LogDisk } from '../../host/host.ts'
import type { Command } from '../../model/command.ts'
import { ConsulError } from '../../model/errors.ts'
import { CHUNK_BYTES, chunksOf, splitCommand } from '../../wire/raft/chunking.ts'
import { encodeCommand } from '../../wire/raft/command.ts'
import { encodeRestore } from '../../wire/raft/restore.ts'
import { tooLarge } from '../network/rpc/too-large.ts'
import type { replicaMeters } from '../telemetry/raft-meters.ts'
import { freesSpace } from './frees-space.ts'
import { diskFull, type Outcome } from './waiters.ts'

export interface Submitter {
  host: Pick<Host, 'now' | 'random'>
  disk: Pick<LogDisk, 'lowSpace'>
  meters: ReturnType<typeof replicaMeters>
  term(): Term
  /**
   * Submits a request to the Raft core under a new ticket (request ID). Resolves when the core resolves the ticket or,
   * for a proposal, when it is applied.
   */
  submit(make: (ticket: number) => RaftInput): Promise<Outcome>
}

export function propose(submitter: Submitter, command: Command): Promise<Outcome> {
  const { host, disk, meters, submit } = submitter
  const lowSpace = disk.lowSpace?.()
  if (lowSpace !== undefined && !freesSpace(command)) return Promise.reject(diskFull(lowSpace))
  if (command.type === 'KVRestore' && command.body.Runs.length > 1)
    return proposePieces(submitter, encodeRestore(command))
  let data: Uint8Array
  try {
    data = encodeCommand(command)
  } catch (error) {
    return Promise.reject(tooLarge(error))
  }
  meters.proposed.add(1)
  if (command.type === 'KVS' && data.length > CHUNK_BYTES) return proposeChunked(submitter, data)
  const startedAt = host.now()
  return submit((ticket) => ({ kind: 'propose', ticket, data })).then((outcome) => {
    meters.committed.add(host.now() - startedAt)
    return outcome
  })
}

/** Proposes one chunk at a time, so that other writes and heartbeats get through in between. */
async function proposePieces({ host, term, submit }: Submitter, pieces: Uint8Array[]): Promise<Outcome> {
  const firstTerm = term()
  let outcome: Outcome | undefined
  for (const chunk of chunksOf(pieces, newOperation(host))) {
    if (term() !== firstTerm) throw new ConsulError('no-leader')
    outcome = await submit((ticket) => ({ kind: 'propose', ticket, ...chunk }))
  }
  return outcome!
}

/** Splits a large value into chunks, as Consul does. */
async function proposeChunked({ host, submit }: Submitter, data: Uint8Array): Promise<Outcome> {
  const proposals = splitCommand(data, newOperation(host)).map((chunk) =>
    submit((ticket) => ({ kind: 'propose', ticket, data: chunk.data, extensions: chunk.extensions })),
  )
  return (await Promise.all(proposals)).at(-1)!
}

const newOperation = ({ random }: Submitter['host']) => new DataView(random.bytes(8).slice().buffer).getBigUint64(0)
