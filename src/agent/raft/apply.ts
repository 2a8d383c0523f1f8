/**
 * Applies a log entry to the state store: reassembles chunks, decodes the command and applies it. An unknown command
 * stops the state machine unless it is marked ignorable, because skipping it would make the state diverge silently.
 */
import type { Index, Instant, Millis } from '../../base/units.ts'
import type { Entry } from '../../core/raft/messages.ts'
import type { Store } from '../../core/store/store.ts'
import { type Command, IGNORABLE, type Result } from '../../model/command.ts'
import { type ChunkAssembler, decodeChunkInfo } from '../../wire/raft/chunking.ts'
import { decodeCommand, isKnownCommand } from '../../wire/raft/command.ts'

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
 * @returns undefined for an entry that is not a command or does not complete one
 * @throws UnreadableEntry, without changing the state
 */
export function applyEntry(
  store: Store,
  chunks: ChunkAssembler,
  entry: Entry,
  meter?: ApplyMeter,
  decoder: CommandDecoder = DEFAULT_DECODER,
): Result | undefined {
  const result = entry.type === 'command' ? applyCommand(store, chunks, entry, meter, decoder) : undefined
  if (result === undefined && entry.index > store.applied) store.advance(entry.index)
  return result
}

function applyCommand(
  store: Store,
  chunks: ChunkAssembler,
  entry: Entry,
  meter: ApplyMeter | undefined,
  decoder: CommandDecoder,
): Result | undefined {
  let data: Uint8Array | undefined = entry.data
  if (entry.extensions !== null) {
    const info = decodeChunkInfo(entry.extensions)
    if (info !== undefined) data = chunks.add(entry.term, info, entry.data)
  }
  if (data === undefined || entry.index <= store.applied) return undefined
  const command = decodeOrSkip(data, entry.index, decoder)
  if (command === undefined) return undefined
  if (meter === undefined) return store.apply(entry.index, command).result
  const startedAt = meter.now()
  const { result } = store.apply(entry.index, command)
  meter.applied(command, meter.now() - startedAt)
  return result
}

/** @returns undefined for an unknown ignorable command, which Consul skips too */
function decodeOrSkip(data: Uint8Array, index: Index, { decode }: CommandDecoder): Command | undefined {
  let command: ReturnType<typeof decodeCommand>
  try {
    command = decode(data)
  } catch (error) {
    throw new UnreadableEntry(index, `a command of type ${data[0]! & ~IGNORABLE} that cannot be read`, error)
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
