/**
 * Tracks the record types, config entry kinds and fields in a snapshot that this version does not know. They are
 * preserved in later snapshots but have no effect, so operators are warned about them.
 */

export interface UnknownPart {
  /** Name of the record type. */
  record: string
  /** A field or a config entry kind; "" if the whole record is unknown. */
  what: string
  /** Number of affected records. */
  count: number
}

/** Counts unknown parts while a state is read. */
export class UnknownParts {
  readonly #counts = new Map<string, UnknownPart>()
  /** Unknown parts of the current record. */
  readonly #seen = new Set<string>()

  /** Call when decoding of a record starts or restarts. */
  begin(): void {
    if (this.#seen.size > 0) this.#seen.clear()
  }

  readonly see = (what: string): void => {
    this.#seen.add(what)
  }

  /** Call when a record has been decoded. */
  end(record: string): void {
    for (const what of this.#seen) {
      const key = `${record}\0${what}`
      const existing = this.#counts.get(key)
      if (existing === undefined) this.#counts.set(key, { record, what, count: 1 })
      else existing.count += 1
    }
  }

  list(): UnknownPart[] {
    return [...this.#counts.values()]
  }
}

/** Prefix that marks a config entry kind (wire/structs/config-entry.ts). Field names never contain a space. */
const KIND = 'kind '

export function isField({ what }: UnknownPart): boolean {
  return what !== '' && !what.startsWith(KIND)
}

export function describeUnknown({ record, what, count }: UnknownPart): string {
  return `${what === '' ? '' : `${what} in `}${count} ${record}`
}
