/**
 * Applies a log entry to the state store: reassembles chunks, decodes the command and applies it. A command that
 * throws, or is unknown and not marked ignorable, stops the state machine: skipping it would make the state diverge.
 */

import { type Activity, startActivity } from '../../base/metrics/activity.ts'
import { drain, type Slices } from '../../base/slices.ts'
import type { Index, Instant, Millis, Term } from '../../base/text/units.ts'
import type { Entry, LogEnd } from '../../core/raft/messages.ts'
import type { Commit, Store } from '../../core/store/store.ts'
import { type Command, IGNORABLE, type Result } from '../../model/command.ts'
import { type ChunkAssembler, concat, decodeChunkInfo } from '../../wire/raft/chunking.ts'
import { decodeCommand, decodeDocumentCommand, isKnownCommand } from '../../wire/raft/command.ts'
import { decodeRestore, isRestore } from '../../wire/raft/restore.ts'

/** A larger command takes milliseconds to decode, unless it is one KV value, so it is applied in a tick of its own. */
const LARGE_COMMAND_BYTES = 128 << 10

/** Records how long each command took to apply. */
export interface ApplyMeter {
  now(): Instant
  applied(command: Command, tookMs: Millis): void
}

/** An entry that cannot be applied, which stalls the state machine. */
export class ApplyError extends Error {
  override name = 'ApplyError'
  readonly index: Index
  readonly term: Term
  /** It is a command of a later version, and not a bug. */
  readonly isUnknown: boolean
  /** Nothing has failed: the state is about to be replaced (`Replica.pause`). */
  readonly isPause: boolean
  /** What the command writes, to find its sender by. Only for the log: the message is public. */
  readonly subject: string | undefined

  constructor(
    { index, term }: LogEnd,
    description: string,
    options: ErrorOptions & { isUnknown?: boolean; isPause?: boolean; subject?: string | undefined } = {},
  ) {
    super(`entry ${index} of the log ${description}`, options)
    this.index = index
    this.term = term
    this.isUnknown = options.isUnknown ?? false
    this.isPause = options.isPause ?? false
    this.subject = options.subject
  }
}

export const heldError = (entry: LogEnd): ApplyError => new ApplyError(entry, 'is held by an unfinished skip')

/** The commands that this version understands. Tests replace it to simulate an older version. */
export interface CommandDecoder {
  decode: typeof decodeCommand
  /** @param type the type byte without the ignorable bit */
  knows(type: number): boolean
  /** Sees each command before it is applied, however it was decoded. */
  onDecoded?(command: Command): void
}

export const DEFAULT_DECODER: CommandDecoder = { decode: decodeCommand, knows: isKnownCommand }

/**
 * Applies an entry at once.
 * @returns undefined for an entry that is not a command or does not complete one
 * @throws ApplyError, without changing the state
 */
export function applyEntry(store: Store, chunks: ChunkAssembler, entry: Entry): Result | undefined {
  const outcome = startEntry(store, chunks, entry)
  return outcome === undefined || 'kind' in outcome ? outcome : drain(outcome)
}

/**
 * Like `applyEntry`, but returns the slices of a command that is large or can touch any number of keys. The caller must
 * run or end them before the next entry.
 */
export function startEntry(
  store: Store,
  chunks: ChunkAssembler,
  entry: Entry,
  meter?: ApplyMeter,
  decoder: CommandDecoder = DEFAULT_DECODER,
): Result | Slices<Result> | undefined {
  chunks.expire(entry.term)
  const outcome = entry.type === 'command' ? startCommand(store, chunks, entry, meter, decoder) : undefined
  if (outcome === undefined && entry.index > store.applied) store.advance(entry.index)
  return outcome
}

/** Its description is built only after a pause. */
class Applying implements Activity {
  readonly #type: string
  readonly #index: number

  constructor(type: string, index: number) {
    this.#type = type
    this.#index = index
  }

  get method(): string {
    return `apply ${this.#type} at index ${this.#index}`
  }
}

function startCommand(
  store: Store,
  chunks: ChunkAssembler,
  entry: Entry,
  meter: ApplyMeter | undefined,
  decoder: CommandDecoder,
): Result | Slices<Result> | undefined {
  const info = entry.extensions === null ? undefined : decodeChunkInfo(entry.extensions)
  const pieces = info && chunks.addPiece(entry.term, info, entry.data)
  if ((info !== undefined && pieces === undefined) || entry.index <= store.applied) return undefined
  // A snapshot ends before this entry until it is applied, and needs the command's other chunks.
  const releaseChunks = info && chunks.hold(entry.term, info, pieces!)
  const isLong = info === undefined && entry.data.length > LARGE_COMMAND_BYTES && decoder.knows(entry.data[0]!)
  const decoding = isLong ? decodeDocumentCommand(entry.data) : undefined
  if (decoding !== undefined) return decodeAndApply(store, entry, decoding, meter, decoder)
  const command = decodeOrSkip(pieces ?? entry.data, entry, decoder)
  if (command === undefined) return void releaseChunks?.()
  decoder.onDecoded?.(command)
  startActivity(new Applying(command.type, entry.index))
  const isLarge = command.type !== 'KVS' && (pieces !== undefined || entry.data.length > LARGE_COMMAND_BYTES)
  const startedAt = meter?.now() ?? 0
  let outcome: Commit | Slices<Commit>
  try {
    outcome = isLarge ? applyNextTick(store, entry.index, command) : store.start(entry.index, command)
  } catch (error) {
    throw failed(entry, command, error)
  }
  if (!('result' in outcome)) return timedSlices(outcome, entry, command, meter, releaseChunks)
  releaseChunks?.()
  meter?.applied(command, meter.now() - startedAt)
  return outcome.result
}

function* decodeAndApply(
  store: Store,
  entry: Entry,
  decoding: Slices<Command>,
  meter: ApplyMeter | undefined,
  decoder: CommandDecoder,
): Slices<Result> {
  let command: Command
  try {
    command = yield* decoding
  } catch (error) {
    throw unreadable(entry, entry.data, error)
  }
  decoder.onDecoded?.(command)
  yield
  startActivity(new Applying(command.type, entry.index))
  return yield* timedSlices(applyNextTick(store, entry.index, command), entry, command, meter)
}

function unreadable(entry: LogEnd, data: Uint8Array, cause: unknown): ApplyError {
  return new ApplyError(entry, `holds a command of type ${data[0]! & ~IGNORABLE} that cannot be read`, { cause })
}

function failed(entry: LogEnd, command: Command, cause: unknown): ApplyError {
  return new ApplyError(entry, `holds a ${command.type} command that failed unexpectedly`, {
    cause,
    subject: subjectOf(command),
  })
}

function subjectOf({ type, body }: Command): string | undefined {
  if (type === 'Register' || type === 'Deregister') return `node ${body.Node}`
  if (type === 'ConfigEntry') return `${body.Entry.Kind} ${body.Entry.Name}`
  return type === 'KVS' ? `key ${body.DirEnt.Key}` : undefined
}

function* applyNextTick(store: Store, index: Index, command: Command): Slices<Commit> {
  yield
  const outcome = store.start(index, command)
  return 'result' in outcome ? outcome : yield* outcome
}

function* timedSlices(
  slices: Slices<Commit>,
  entry: LogEnd,
  command: Command,
  meter: ApplyMeter | undefined,
  releaseChunks?: () => void,
): Slices<Result> {
  const startedAt = meter?.now() ?? 0
  try {
    const { result } = yield* slices
    releaseChunks?.()
    meter?.applied(command, meter.now() - startedAt)
    return result
  } catch (error) {
    throw failed(entry, command, error)
  }
}

/** @returns undefined for an unknown ignorable command, which Consul skips too */
function decodeOrSkip(data: Uint8Array | Uint8Array[], entry: LogEnd, { decode }: CommandDecoder): Command | undefined {
  const first = Array.isArray(data) ? data[0]! : data
  let command: ReturnType<typeof decodeCommand>
  try {
    if (!Array.isArray(data)) command = decode(data)
    else command = isRestore(first) ? decodeRestore(data) : decode(concat(data))
  } catch (error) {
    throw unreadable(entry, first, error)
  }
  if (command.type !== 'Opaque') return command
  if (command.ignorable) return undefined
  const description = `holds a command of type ${command.number}, which this version does not know`
  throw new ApplyError(entry, description, { isUnknown: true })
}

/** Returns the index of the first entry that would stall this version if committed. */
export function findUnreadableEntry(
  entries: readonly Entry[],
  { knows }: CommandDecoder = DEFAULT_DECODER,
): Index | undefined {
  return entries.find(({ type, data, extensions }) => {
    if (type !== 'command' || data.length === 0) return false
    // Only the first chunk has the type byte.
    if (extensions !== null && (decodeChunkInfo(extensions)?.sequence ?? 0) > 0) return false
    return (data[0]! & IGNORABLE) === 0 && !knows(data[0]!)
  })?.index
}
