/**
 * A server's record of use. A row only ever gets later, so servers and files merge their copies in any order. Each
 * change has a sequence number, by which a file or another server gets what it lacks.
 */
import { SliceCounter, type Slices } from '../../base/slices.ts'
import type { Millis, WallMs } from '../../base/text/units.ts'
import { OTHER, PAGE_ROWS_MAX, type UseNote, type UsePage, type UseRow } from '../../model/cluster/use.ts'
import { fairShare } from './fair-share.ts'
import { Notes } from './notes.ts'
import { type Change, type Entry, TokenRows } from './token-rows.ts'

export const DAY_MS: Millis = 86_400_000
/** Covers what runs once a year. */
export const RETENTION_MS: Millis = 400 * DAY_MS
/** The heap that the rows take at most. The notes take less than 8 MiB more. */
export const ROWS_BYTES_MAX = 56 << 20
/** A full record is reduced to this part of its limit. */
const COMPACTED = 0.75
/** No token is reduced below this size, which holds about ten rows. Tokens are merged instead. */
const TOKEN_BYTES_MIN = 4096

export class UseRecord {
  readonly notes = new Notes()
  /** By accessor ID, in the order of their first use. */
  readonly #tokens = new Map<string, TokenRows>()
  readonly #bytesMax: number
  readonly #groupOf: (accessor: string) => string | undefined
  #bytes = 0
  #seq = 0

  /** @param groupOf the token's group (groups.ts); undefined if the token is known not to exist */
  constructor(groupOf: (accessor: string) => string | undefined, bytesMax = ROWS_BYTES_MAX) {
    this.#groupOf = groupOf
    this.#bytesMax = bytesMax
  }

  /** The number of the latest change. */
  get seq(): number {
    return this.#seq
  }

  get bytes(): number {
    return this.#bytes
  }

  /** When the token was last used; 0 if it has no row. */
  lastUseOf(accessor: string): WallMs {
    return this.#tokens.get(accessor)?.lastAt ?? 0
  }

  /** The rows of one token, or of all. The record may change between steps: a row can then occur twice. */
  *rows(accessor?: string): Generator<UseRow> {
    const tokens = accessor === undefined ? this.#tokens.values() : [this.#tokens.get(accessor)]
    for (const token of tokens) yield* token?.entries.values() ?? []
  }

  /**
   * Only one `merge` or `expire` may run at a time.
   * @param isOwn whether this server is the first to have the page
   */
  *merge({ Rows, Notes }: UsePage, isOwn: boolean): Slices<void> {
    const slice = new SliceCounter()
    for (const note of Notes) this.note(note, isOwn)
    for (const row of Rows) {
      this.#add(row, { seq: this.#seq + 1, isOwn })
      if (this.#bytes > this.#bytesMax) yield* this.#compact()
      if (slice.full(4)) yield
    }
  }

  note(note: UseNote, isOwn = true): void {
    if (this.notes.add(note, { seq: this.#seq + 1, isOwn })) this.#seq++
  }

  *expire(now: WallMs): Slices<void> {
    const before = now - RETENTION_MS
    const slice = new SliceCounter()
    this.notes.expire(before)
    for (const [accessor, token] of this.#tokens) {
      yield* this.#resize(token, token.expire(before, slice))
      if (token.entries.size === 0) this.#remove(accessor, token)
    }
  }

  /** What has changed after a sequence number. @param onlyOwn leaves out what came from other servers */
  *changes(after: number, onlyOwn: boolean): Slices<UsePage[]> {
    if (after >= this.#seq) return []
    const isWanted = ({ seq, isOwn }: Change) => seq > after && (isOwn || !onlyOwn)
    const slice = new SliceCounter()
    const rows: Entry[] = []
    for (const token of this.#tokens.values()) {
      if (slice.full()) yield
      if (token.seq <= after) continue
      for (const entry of token.entries.values()) {
        if (isWanted(entry)) rows.push(entry)
        if (slice.full(0.25)) yield
      }
    }
    const notes = [...this.notes.all()].filter(isWanted)
    const pages: UsePage[] = []
    // The notes come last, since they say that the rows are complete.
    for (let at = 0; at < rows.length + notes.length; at += PAGE_ROWS_MAX) {
      const inNotes = (position: number) => Math.max(0, position - rows.length)
      const end = at + PAGE_ROWS_MAX
      pages.push({ Rows: rows.slice(at, end), Notes: notes.slice(inNotes(at), inNotes(end)) })
    }
    return pages
  }

  #add(row: UseRow, change: Change): void {
    let token = this.#tokens.get(row.accessor)
    this.#bytes -= token?.bytes ?? 0
    if (token === undefined) {
      token = new TokenRows(row.accessor)
      this.#tokens.set(row.accessor, token)
    }
    if (token.add(row, change)) this.#seq = change.seq
    this.#bytes += token.bytes
  }

  #remove(accessor: string, token: TokenRows): void {
    this.#tokens.delete(accessor)
    this.#bytes -= token.bytes
  }

  *#resize(token: TokenRows, work: Slices<void>): Slices<void> {
    const before = token.bytes
    yield* work
    this.#bytes += token.bytes - before
  }

  /** Reduces the largest tokens to a common size, so that a token within its share loses nothing. */
  *#compact(): Slices<void> {
    const target = this.#bytesMax * COMPACTED
    const slice = new SliceCounter()
    // A quarter of the target remains for what is beyond the minimum.
    yield* this.#mergeTokens(target * 0.75, slice)
    const sizes = new Float64Array(this.#tokens.size)
    let count = 0
    for (const { bytes } of this.#tokens.values()) {
      sizes[count++] = bytes
      if (slice.full(0.25)) yield
    }
    const share = Math.max(TOKEN_BYTES_MIN, fairShare(sizes, target))
    for (const token of this.#tokens.values()) {
      if (token.bytes > share)
        yield* this.#resize(
          token,
          token.reduce(share, () => this.#nextChange(), slice),
        )
      if (slice.full()) yield
    }
  }

  /** Merges whole tokens if there are too many: first the deleted ones, and then the latest of the largest groups. */
  *#mergeTokens(target: number, slice: SliceCounter): Slices<void> {
    const minimumOf = ({ bytes }: TokenRows) => Math.min(bytes, TOKEN_BYTES_MIN)
    let excess = -target
    for (const token of this.#tokens.values()) {
      excess += minimumOf(token)
      if (slice.full(0.25)) yield
    }
    const existing: { token: TokenRows; group: string }[] = []
    const sizes = new Map<string, number>()
    for (const token of this.#tokens.values()) {
      if (excess <= 0) return
      if (slice.full(4)) yield
      if (token.accessor === OTHER) continue
      const group = this.#groupOf(token.accessor)
      if (group === undefined) {
        excess -= minimumOf(token)
        yield* this.#mergeToken(token, slice)
      } else {
        existing.push({ token, group })
        sizes.set(group, (sizes.get(group) ?? 0) + minimumOf(token))
      }
    }
    const share = fairShare(Float64Array.from(sizes.values()), target - TOKEN_BYTES_MIN)
    for (const { token, group } of existing.reverse()) {
      if (slice.full()) yield
      if (sizes.get(group)! <= share) continue
      sizes.set(group, sizes.get(group)! - minimumOf(token))
      this.note({ kind: 'crowded', name: group, firstAt: token.lastAt, lastAt: token.lastAt }, false)
      yield* this.#mergeToken(token, slice)
    }
  }

  *#mergeToken(token: TokenRows, slice: SliceCounter): Slices<void> {
    for (const row of token.entries.values()) {
      if (row.via !== 'stored' && row.kind !== 'request')
        this.#add({ ...row, accessor: OTHER, node: '', address: '' }, this.#nextChange())
      if (slice.full(4)) yield
    }
    this.#remove(token.accessor, token)
  }

  /** Each server reduces its own copy. */
  #nextChange(): Change {
    return { seq: ++this.#seq, isOwn: false }
  }
}
