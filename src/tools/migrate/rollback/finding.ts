/** Findings of the check before a rollback to Consul, and their text. */
import { escapeControls } from '../../../base/text/controls.ts'
import type { Version } from '../../../model/fields.ts'

/** The Consul that the check assumes, unless it has the executable. */
export const TESTED_CONSUL: Version = [1, 16]

export const isBefore = (a: Version, b: Version): boolean => (a[0] - b[0] || a[1] - b[1]) < 0

/** `fails`: Consul would not start, or would crash. `lost`: Consul runs without it. `unseen`: could not be checked. */
export type Standing = 'fails' | 'lost' | 'unseen'

/** `-format=json` prints these fields under these names. */
export interface Finding {
  standing: Standing
  /** The feature or file concerned. */
  subject: string
  says: string
}

export const unseen = (subject: string, says: string): Finding => ({ standing: 'unseen', subject, says })

const HEADINGS: Record<Standing, string> = {
  fails: 'Consul would not start, or would crash',
  lost: 'Consul would lose',
  unseen: 'Could not be checked',
}

export function formatFindings(findings: readonly Finding[]): string {
  return Object.entries(HEADINGS)
    .flatMap(([standing, heading]) => {
      const lines = findings
        .filter((finding) => finding.standing === standing)
        .map(({ subject, says }) => escapeControls(`  ${subject}: ${says}`))
      return lines.length === 0 ? [] : [`${heading}:\n${lines.join('\n')}`]
    })
    .join('\n\n')
}

const NAMES_MAX = 10
const NAME_CHARS_MAX = 200

/** Counts names, and keeps only the first few, since a state may have millions. */
export class Names {
  readonly #first: string[] = []
  #others = 0

  add(name: string): void {
    const short = name.length > NAME_CHARS_MAX ? `${name.slice(0, NAME_CHARS_MAX)}…` : name
    if (this.#first.includes(short)) return
    if (this.#first.length < NAMES_MAX) this.#first.push(short)
    else this.#others++
  }

  toString(): string {
    return this.#first.join(', ') + (this.#others > 0 ? ` and ${this.#others} more` : '')
  }
}
