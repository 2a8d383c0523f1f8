/**
 * Applies a log entry to the state store: reassembles chunks, decodes the command and applies it. An unknown command
 * stops the state machine unless it is marked ignorable, because skipping it would make the state diverge silently.
 */
import { type Activity, startActivity } from '../../base/activity.ts'
import type { Index, Instant, Millis } from '../../base/units.ts'
import type { Entry } from '../../core/raft/messages.ts'
import { drain, type Slices } from '../../core/store/engine/slices.ts'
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
export class UnreadableEntry extends Error {
  override name = 'UnreadableEntry'
  readonly index: Index

  constructor(index: Index, description: string, cause?: unknown) {
    super(`entry ${index} of the log holds ${description}`, { cause })
    this.index = index
  }
}

/** The commands that this version understands. Tests replace it to simulate an older version. */
export interface CommandDecoder {
  decode: typeof decodeCommand
  /** @param type the type byte without the ignorable bit */
  knows(type: number): boolean
}

export const DEFAULT_DECODER: CommandDecoder = { decode: decodeCommand, knows: isKnownCommand }

/**
 * Applies an entry at once.
 * @returns undefined for an entry that is not a command or does not complete one
 * @throws UnreadableEntry, without changing the state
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
  const isLong = info === undefined && entry.data.length > LARGE_COMMAND_BYTES && decoder.knows(entry.data[0]!)
  const decoding = isLong ? decodeDocumentCommand(entry.data) : undefined
  if (decoding !== undefined) return decodeAndApply(store, entry, decoding, meter)
  const command = decodeOrSkip(pieces ?? entry.data, entry.index, decoder)
  if (command === undefined) return undefined
  startActivity(new Applying(command.type, entry.index))
  const isLarge = command.type !== 'KVS' && (pieces !== undefined || entry.data.length > LARGE_COMMAND_BYTES)
  const startedAt = meter?.now() ?? 0
  const outcome = isLarge ? applyNextTick(store, entry.index, command) : store.start(entry.index, command)
  if (!('result' in outcome))
    return timedSlices(outcome, command, meter, () => info && chunks.hold(entry.term, info, pieces!))
  meter?.applied(command, meter.now() - startedAt)
  return outcome.result
}

function* decodeAndApply(
  store: Store,
  { index, data }: Entry,
  decoding: Slices<Command>,
  meter: ApplyMeter | undefined,
): Slices<Result> {
  let command: Command
  try {
    command = yield* decoding
  } catch (error) {
    throw unreadable(index, data, error)
  }
  yield
  startActivity(new Applying(command.type, index))
  return yield* timedSlices(applyNextTick(store, index, command), command, meter, () => undefined)
}

function unreadable(index: Index, data: Uint8Array, cause: unknown): UnreadableEntry {
  return new UnreadableEntry(index, `a command of type ${data[0]! & ~IGNORABLE} that cannot be read`, cause)
}

function* applyNextTick(store: Store, index: Index, command: Command): Slices<Commit> {
  yield
  const outcome = store.start(index, command)
  return 'result' in outcome ? outcome : yield* outcome
}

function* timedSlices(
  slices: Slices<Commit>,
  command: Command,
  meter: ApplyMeter | undefined,
  holdChunks: () => (() => void) | undefined,
): Slices<Result> {
  const startedAt = meter?.now() ?? 0
  const releaseChunks = holdChunks()
  try {
    const { result } = yield* slices
    meter?.applied(command, meter.now() - startedAt)
    return result
  } finally {
    releaseChunks?.()
  }
}

/** @returns undefined for an unknown ignorable command, which Consul skips too */
function decodeOrSkip(data: Uint8Array | Uint8Array[], index: Index, { decode }: CommandDecoder): Command | undefined {
  const first = Array.isArray(data) ? data[0]! : data
  let command: ReturnType<typeof decodeCommand>
  try {
    if (!Array.isArray(data)) command = decode(data)
    else command = isRestore(first) ? decodeRestore(data) : decode(concat(data))
  } catch (error) {
    throw unreadable(index, first, error)
  }
  if (command.type !== 'Opaque') return command
  if (command.ignorable) return undefined
  throw new UnreadableEntry(index, `a command of type ${command.number}, which this version does not know`)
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
