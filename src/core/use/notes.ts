/** What a server knows about the completeness of its record of use. */
import { setNewest } from '../../base/data/recent.ts'
import type { WallMs } from '../../base/text/units.ts'
import type { UseNote } from '../../model/cluster/use.ts'
import { GROUPS_MAX } from './groups.ts'
import type { Change } from './token-rows.ts'

/** For each kind. The agents that were heard of longest ago are forgotten first. */
const NOTES_MAX = {
  recording: 2048,
  report: 16_384,
  dropped: 1024,
  'older-agent': 4096,
  'left-silent': 1024,
  lost: 1,
  crowded: GROUPS_MAX,
  restored: 1,
} as const

export class Notes {
  readonly #byKind = new Map(Object.keys(NOTES_MAX).map((kind) => [kind, new Map<string, UseNote & Change>()]))

  get(kind: UseNote['kind'], name: string): UseNote | undefined {
    return this.#byKind.get(kind)!.get(name)
  }

  of(kind: UseNote['kind']): Iterable<UseNote> {
    return this.#byKind.get(kind)!.values()
  }

  *all(): Generator<UseNote & Change> {
    for (const notes of this.#byKind.values()) yield* notes.values()
  }

  /** @returns whether it has changed anything. The kinds of later versions are ignored */
  add({ kind, name, firstAt, lastAt }: UseNote, { seq, isOwn }: Change): boolean {
    const notes = this.#byKind.get(kind)
    const known = notes?.get(name)
    if (notes === undefined || (known !== undefined && firstAt >= known.firstAt && lastAt <= known.lastAt)) return false
    const times = {
      firstAt: Math.min(firstAt, known?.firstAt ?? firstAt),
      lastAt: Math.max(lastAt, known?.lastAt ?? 0),
    }
    setNewest(notes, name, { kind, name, ...times, seq, isOwn: isOwn || known?.isOwn === true }, NOTES_MAX[kind])
    return true
  }

  expire(before: WallMs): void {
    for (const notes of this.#byKind.values())
      for (const [name, { lastAt }] of notes) if (lastAt < before) notes.delete(name)
  }
}
